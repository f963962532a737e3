"""Messages that all versions of client and engine understand: ask the engine for its identity, or to stop.

These messages never change. All others on the socket (`wire`) may change, and `PROTOCOL` tells their versions apart.
Frames are the same: four bytes of length and one msgpack value. `Who` or `End` is the first frame of a connection; the
engine answers with one `Engine` and closes.
"""

import msgspec


class Who(msgspec.Struct, frozen=True, tag="who"):
    """Ask for the engine's identity."""


class End(msgspec.Struct, frozen=True, tag="end"):
    """Ask the engine to shut down cleanly. `force`: even while operations run. `user`: for the audit log."""

    force: bool = False
    user: str = ""


class Engine(msgspec.Struct, frozen=True, tag="engine"):
    """Identity of the engine. `refused`: why it does not end, for users; empty if it does, or was not asked to."""

    version: str
    protocol: int
    pid: int
    refused: str = ""


ASKED: msgspec.msgpack.Decoder[Who | End] = msgspec.msgpack.Decoder(Who | End)


def encode(message: Who | End | Engine) -> bytes:
    """Return the frame of a message: its length, then its bytes."""
    body = msgspec.msgpack.encode(message)
    return len(body).to_bytes(4, "big") + body
