"""Lets operations fail on a simulated site, and compares all that is said about it with the machines."""
