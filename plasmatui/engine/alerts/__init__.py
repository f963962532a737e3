"""Decides which alerts are due, and sends them to the hook `notify`."""
