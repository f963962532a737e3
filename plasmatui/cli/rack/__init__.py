"""Simulated racks on the command line."""
