"""Backup, restore, and recovery of a lost cluster."""
