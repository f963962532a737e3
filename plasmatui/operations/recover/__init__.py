"""The command `recover`: diagnoses a broken node and repairs it."""


def __getattr__(name: str) -> object:
    from plasmatui._moved import attribute

    return attribute(__name__, name)
