"""Readers for the sections of an inventory, one in each module."""
