"""Tracks which physical machine each node is: reads identities from BMCs and systems, remembers the accepted ones, and
reports contradictions."""
