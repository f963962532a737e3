"""Decides whether a node is healthy after a change or a reboot."""
