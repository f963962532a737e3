"""Plans and runs operations: one module per kind of operation, and one runner."""
