"""Tracks each node's boot, from the signals in the boot servers' logs and on the serial consoles."""


def __getattr__(name: str) -> object:
    from plasmatui._moved import attribute

    return attribute(__name__, name)
