"""The operating system of a simulated machine, with SSH access."""
