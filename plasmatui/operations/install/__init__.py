"""Installs, adds, replaces and decommissions nodes."""
