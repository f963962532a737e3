"""Drawn days: a seeded simulation that compares the product with the true state of the simulated machines."""
