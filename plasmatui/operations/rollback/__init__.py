"""Returns nodes to an earlier system: by the command `rollback`, or automatically after a failed update."""


def __getattr__(name: str) -> object:
    from plasmatui._moved import attribute

    return attribute(__name__, name)
