"""The command `reboot`: rolling reboots, with `--if-needed` and `--run`."""
