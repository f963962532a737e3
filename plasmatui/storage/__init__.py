"""What a running node says of its disks and file systems. Monitoring, the health gate and plans all read it here."""
