"""Disk layouts: predicts what disko would do, and checks that a layout fits the disks and destroys no other data."""


def __getattr__(name: str) -> object:
    from plasmatui._moved import attribute

    return attribute(__name__, name)
