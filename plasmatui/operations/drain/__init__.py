"""Takes nodes out of service and returns them: `drain`, `undrain`, and the same steps within other operations."""


def __getattr__(name: str) -> object:
    from plasmatui._moved import attribute

    return attribute(__name__, name)
