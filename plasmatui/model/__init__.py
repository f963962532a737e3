"""Data types shared by all parts: nodes, readings, operation requests and records, events and messages.

Imports no other part of plasmatui but `knowledge`.

Modules with structs have no `from __future__ import annotations`: every start of engine, screen and command would
compile the type of each field, which takes longer than all else in this package.
"""
