"""Tracks each node's boot, from the signals in the boot servers' logs and on the serial consoles."""
