"""The command `update`, and the change of a node's system that it shares with `rollback` and `recover`."""
