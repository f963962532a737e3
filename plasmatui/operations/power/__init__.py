"""Operations on power, the boot device and the BMC, and the waits for a boot."""


def __getattr__(name: str) -> object:
    from plasmatui._moved import attribute

    return attribute(__name__, name)
