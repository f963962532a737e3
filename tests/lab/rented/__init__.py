"""A rented server in QEMU, behind a router of the lab."""
