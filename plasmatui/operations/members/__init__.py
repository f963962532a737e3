"""Cluster membership: checks and removes members of raft groups, and accepts a machine as a node."""


def __getattr__(name: str) -> object:
    from plasmatui._moved import attribute

    return attribute(__name__, name)
