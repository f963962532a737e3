"""Tracks which physical machine each node is.

It reads identities from BMCs and systems, remembers the accepted ones, and reports contradictions.
"""
