"""A new user's rack: a blank Debian jump host in a container, and a blank server in QEMU behind ipmi_sim."""
