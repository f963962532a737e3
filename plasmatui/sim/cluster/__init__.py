"""The simulated cluster and its services."""
