"""Keeps the trace of requests to nodes, BMCs and programs with their answers ("exchanges"), and serves it with secrets
masked."""
