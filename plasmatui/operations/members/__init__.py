"""Cluster membership: checks and removes members of raft groups, and accepts a machine as a node."""
