"""Returns nodes to an earlier system: by the command `rollback`, or automatically after a failed update."""
