"""What a running node reports about its disks and file systems. Monitoring, the health gate and plans all read it
here."""
