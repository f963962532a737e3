"""A simulated machine: power, boot, serial line."""
