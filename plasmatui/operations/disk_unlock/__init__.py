"""Unlocks encrypted disks while a node boots."""
