"""Keeps the trace of exchanges, and hands it out without secrets."""
