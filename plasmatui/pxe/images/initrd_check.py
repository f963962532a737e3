"""Unpack a downloaded initrd with the system's libzstd, to see that it is undamaged and of the script's build.

A release has no checksums, and its files are replaced one by one.
Formats: cpio(5), RFC 8878, and squashfs_fs.h of Linux.
"""

from __future__ import annotations

import ctypes
import io
import struct
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO, Final

from plasmatui.pxe.images.boot_files import CHUNK_BYTES, ImageError, ReadProgressCallback

_ZSTD_MAGIC: Final = b"\x28\xb5\x2f\xfd"
_SQUASHFS_SUPERBLOCK: Final = struct.Struct("<4s16xH50xQQ")
"""Magic, compression, start of the directory table, start of the table behind it."""
_SQUASHFS_ZSTD_ID: Final = 6
_MAX_TABLE_BYTES: Final = 64 << 20
_MAX_UNPACKED_BYTES: Final = 8 << 30


def check_initrd_contents(initrd: Path, system: str, on_progress: ReadProgressCallback = lambda _: None) -> None:
    """Check an initrd in NixOS's form. Of another form, or without libzstd, nothing is concluded.

    Args:
        system: name of the store directory that the script starts.

    Raises:
        ImageError: it is damaged, or has another system.
    """
    try:
        library = ctypes.CDLL("libzstd.so.1")
    except OSError:
        return
    with open(initrd, "rb") as file:
        if file.read(4) != _ZSTD_MAGIC:
            return
        file.seek(0)
        stream = io.BufferedReader(_ChunkStream(_decompress_zstd(library, file, on_progress)), CHUNK_BYTES)
        tables = list(_directory_tables(stream))
        while stream.read(CHUNK_BYTES):  # the checksum comes last
            pass
    names = b"".join(_unpack_table(library, table) for table in tables)
    if b"-nixos-system-" in names and system.encode() not in names:
        raise ImageError(f"it is of another build than the script, which starts {system}; fetch it again later")


class _ZstdBuffer(ctypes.Structure):
    """ZSTD_inBuffer and ZSTD_outBuffer of zstd.h."""

    _fields_ = (("data", ctypes.c_char_p), ("size", ctypes.c_size_t), ("position", ctypes.c_size_t))


def _decompress_zstd(library: ctypes.CDLL, file: BinaryIO, on_progress: ReadProgressCallback) -> Iterator[bytes]:
    """Yield the contents of zstd frames, up to the first part of another format."""
    library.ZSTD_createDStream.restype = ctypes.c_void_p
    library.ZSTD_decompressStream.restype = ctypes.c_ssize_t  # errors are small negative numbers
    context, output_memory, total = (
        ctypes.c_void_p(library.ZSTD_createDStream()),
        ctypes.create_string_buffer(CHUNK_BYTES),
        0,
    )
    try:
        while data := file.read(CHUNK_BYTES):
            on_progress(len(data))
            input_buffer, is_output_full = _ZstdBuffer(data, len(data), 0), False
            while input_buffer.position < input_buffer.size or is_output_full:
                out = _ZstdBuffer(ctypes.cast(output_memory, ctypes.c_char_p), CHUNK_BYTES, 0)
                left = library.ZSTD_decompressStream(context, ctypes.byref(out), ctypes.byref(input_buffer))
                total, is_output_full = total + out.position, out.position == CHUNK_BYTES
                if left < 0 or total > _MAX_UNPACKED_BYTES:
                    raise ImageError("it is damaged: zstd cannot unpack it")
                yield ctypes.string_at(output_memory, out.position)
                if left == 0:  # a frame has ended
                    file.seek(input_buffer.position - input_buffer.size, io.SEEK_CUR)
                    if not _skip_to_frame(file):
                        return
                    break
    finally:
        library.ZSTD_freeDStream(context)


def _skip_to_frame(file: BinaryIO) -> bool:
    """Skip the zeros between two parts. Return whether a zstd frame follows."""
    rest = file.read(CHUNK_BYTES).lstrip(b"\0")
    file.seek(-len(rest), io.SEEK_CUR)
    return rest.startswith(_ZSTD_MAGIC)


class _ChunkStream(io.RawIOBase):
    """A readable file over an iterator of byte chunks."""

    def __init__(self, chunks: Iterator[bytes]) -> None:
        self._chunks = filter(None, chunks)
        self._unread = b""

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: memoryview) -> int:  # type: ignore[override]
        data = self._unread or next(self._chunks, b"")
        size = min(len(buffer), len(data))
        buffer[:size], self._unread = data[:size], data[size:]
        return size


def _directory_tables(archives: io.BufferedReader[_ChunkStream]) -> Iterator[bytes]:
    """Yield the directory table of each Nix store in a row of cpio archives."""
    while word := archives.read(4):
        if word == bytes(4):  # padding behind an archive
            continue
        header = word + archives.read(106)
        try:
            size, name_size = int(header[54:62], 16), int(header[94:102], 16)
        except ValueError:
            return
        name, done = archives.read(min(name_size, CHUNK_BYTES) + -(110 + name_size) % 4).rstrip(b"\0"), 0
        # In a published initrd, the first name is a link to a file of the store that has the second.
        if name.endswith((b"nix-store.squashfs", b"-squashfs.img")) and size >= _SQUASHFS_SUPERBLOCK.size:
            magic, compression, begin, end = _SQUASHFS_SUPERBLOCK.unpack(
                archives.read(_SQUASHFS_SUPERBLOCK.size).ljust(_SQUASHFS_SUPERBLOCK.size)
            )
            done = _SQUASHFS_SUPERBLOCK.size
            is_inside = done <= begin < end <= min(size, begin + _MAX_TABLE_BYTES)
            if (magic, compression) == (b"hsqs", _SQUASHFS_ZSTD_ID) and is_inside:
                _skip_bytes(archives, begin - done)
                yield archives.read(end - begin)
                done = end
        _skip_bytes(archives, size - done + -size % 4)


def _skip_bytes(stream: BinaryIO, size: int) -> None:
    while size > 0 and (data := stream.read(min(size, CHUNK_BYTES))):
        size -= len(data)


def _unpack_table(library: ctypes.CDLL, table: bytes) -> bytes:
    """Join a table's blocks. Each begins with its length, whose highest bit says that it is not compressed."""
    blocks, at = [], 0
    while at + 2 <= len(table):
        word = int.from_bytes(table[at : at + 2], "little")
        block, at = table[at + 2 : at + 2 + (word & 0x7FFF)], at + 2 + (word & 0x7FFF)
        blocks.append(
            block if word & 0x8000 else next(_decompress_zstd(library, io.BytesIO(block), lambda _: None), b"")
        )
    return b"".join(blocks)
