"""The command `update`, and the change of a node's system that it shares with `rollback` and `recover`."""


def __getattr__(name: str) -> object:
    from plasmatui._moved import attribute

    return attribute(__name__, name)
