"""Simulated versions of the programs that install and update machines.

They are real programs that act on a simulated rack.
"""
