"""Runs operations: pacing, steps, quorum guard, and resuming after a restart."""
