"""The engine as a process: one per inventory, its log, limits and metrics."""
