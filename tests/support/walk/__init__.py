"""A random walk over all commands, on a simulated rack with faults. `tests/sim/test_random_walk.py` runs it."""
