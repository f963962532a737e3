"""Keeps the trace of requests to nodes, BMCs and programs with their answers ("exchanges").

It serves the trace with secrets masked.
"""
