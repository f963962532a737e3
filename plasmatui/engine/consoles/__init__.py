"""Serial consoles: shared by clients, recorded on disk."""
