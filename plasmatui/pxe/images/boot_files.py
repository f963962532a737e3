"""Check that a kernel and an initrd are complete and bootable. Nothing is unpacked to disk.

Kernels: Linux, Documentation/arch/x86/boot.rst (real-mode header) and arch/arm64/booting.rst (Image header); the EFI
stub is a PE file (Microsoft, "PE Format"). Initrds: driver-api/early-userspace/buffer-format.rst: concatenated archives
in cpio's "newc" format, each compressed or not, with zeros between.
"""

from __future__ import annotations

import bz2
import lzma
import struct
import zlib
from collections.abc import Callable
from dataclasses import dataclass
from typing import BinaryIO, Final, Protocol

CHUNK_BYTES: Final = 1 << 20
_MAX_OUTPUT_BYTES: Final = 4 << 20
"""Most bytes that are unpacked at once, since a small file can unpack to any size."""
_MAX_LZMA_MEMORY_BYTES: Final = 1 << 29
_MAX_CPIO_NAME_BYTES: Final = 4096
_MAX_LZ4_BLOCK_BYTES: Final = (8 << 20) + (8 << 20) // 255 + 16
"""Most bytes of a block in lz4's legacy format: 8 MiB of data that cannot be compressed."""

INITRD_ERROR_BYTES: Final = 4 << 30
"""Size in bytes from which firmware and kernels silently truncate an initrd (nixpkgs issue 399607)."""
INITRD_WARNING_BYTES: Final = 2 << 30
"""Size in bytes from which boot loaders have problems (nixpkgs issue 203593)."""

ReadProgressCallback = Callable[[int], None]
"""Callback for progress, with the number of bytes read since the last call."""


class ImageError(ValueError):
    """A file is damaged or of the wrong type. The message says what is wrong and where."""


@dataclass(frozen=True)
class KernelProperties:
    """Properties of a kernel.

    Attributes:
        architecture: "x86_64" or "aarch64".
        has_efi_stub: whether EFI firmware can start it.
    """

    architecture: str
    has_efi_stub: bool


def read_kernel(file: BinaryIO, size: int) -> KernelProperties:
    """Read the properties of a kernel.

    Raises:
        ImageError: it is not a kernel, or it is truncated.
    """
    head = _read_at(file, 0, 1024)
    machine, end = _read_pe_header(file, head)
    if head[56:60] == b"ARMd":
        kernel = KernelProperties("aarch64", machine == 0xAA64)
    elif head[4:8] == b"zimg" and machine == 0xAA64:
        kernel = KernelProperties("aarch64", True)
    elif head[0x202:0x206] == b"HdrS" and head[0x1FE:0x200] == b"\x55\xaa":
        sectors, paragraphs = head[0x1F1] or 4, struct.unpack_from("<I", head, 0x1F4)[0]
        end = max(end, (sectors + 1) * 512 + max(0, paragraphs * 16 - 15))  # the last 16 bytes may be incomplete
        kernel = KernelProperties("x86_64", machine == 0x8664)
    else:
        raise ImageError(
            f"it is not a Linux kernel: neither a bzImage nor an arm64 Image, but {_describe_content(head)}"
        )
    if size < end:
        raise ImageError(f"it is cut off: it should have {end} bytes, but has {size}")
    return kernel


def _read_pe_header(file: BinaryIO, head: bytes) -> tuple[int, int]:
    """Return machine type and end of the last section of a PE file, or zeros if it is not one."""
    if head[:2] != b"MZ" or len(head) < 0x40:
        return 0, 0
    at = struct.unpack_from("<I", head, 0x3C)[0]
    header = _read_at(file, at, 24)
    if len(header) < 24 or header[:4] != b"PE\0\0":
        return 0, 0
    machine, sections = struct.unpack_from("<HH", header, 4)
    optional = struct.unpack_from("<H", header, 20)[0]
    table = _read_at(file, at + 24 + optional, min(sections, 96) * 40)
    ends = [
        sum(struct.unpack_from("<II", table, place + 16)) for place in range(0, len(table) - 39, 40)
    ]  # size and place of the section's bytes
    return machine, max(ends, default=0)


def read_initrd(file: BinaryIO, size: int, on_progress: ReadProgressCallback = lambda _: None) -> tuple[str, ...]:
    """Read an initrd to its end. Return the formats of its parts, such as `("cpio", "zstd")`.

    For zstd and lz4, only the block lengths are checked. gzip, xz, lzma and bzip2 are unpacked, and the result
    discarded.

    Raises:
        ImageError: unknown format, damaged data, or a truncated part.
    """
    parts: list[str] = []
    at = _skip_zeros(file, 0, size)
    while at < size:
        head = _read_at(file, at, 16)
        kind = next((name for magic, name in _FORMAT_MAGICS if head.startswith(magic)), "")
        if not kind:
            where = f"at byte {at}, behind {parts[-1]}, " if parts else ""
            raise ImageError(f"{where}it is of no format that a kernel unpacks, but {_describe_content(head)}")
        try:
            end = _READER_BY_FORMAT[kind](file, at, size, on_progress)
        except (zlib.error, lzma.LZMAError, OSError, EOFError) as error:
            if isinstance(error, OSError) and error.errno is not None:
                raise
            raise ImageError(f"the {kind} part at byte {at} is damaged: {error}") from error
        parts.append(kind)
        at = _skip_zeros(file, end, size)
    if not parts:
        raise ImageError("it is empty")
    return tuple(parts)


def _read_at(file: BinaryIO, offset: int, length: int) -> bytes:
    file.seek(offset)
    return file.read(length)


def _describe_content(head: bytes) -> str:
    if not head:
        return "nothing"
    if head.lstrip()[:1] == b"<":
        return "a text like HTML: a server's error page?"
    if head[:1] == b"#" or (head[:64].isascii() and head[:64].decode().isprintable()):
        return f"text: {head[:24].decode('ascii', 'replace')!a}"
    return f"bytes {head[:8].hex(' ')}"


def _skip_zeros(file: BinaryIO, offset: int, size: int) -> int:
    file.seek(offset)
    while offset < size and (data := file.read(4096)):
        rest = data.lstrip(b"\0")
        offset += len(data) - len(rest)
        if rest:
            break
    return offset


def _truncation_error(kind: str, offset: int, size: int) -> ImageError:
    return ImageError(f"it is cut off: its {kind} part, which begins at byte {offset}, does not end before byte {size}")


def _read_cpio(file: BinaryIO, begin: int, size: int, on_progress: ReadProgressCallback) -> int:
    """Read a cpio archive, and return the offset of its end.

    cpio(5), "New ASCII Format": headers of 110 bytes; names and contents end at multiples of four.
    """
    at = begin
    while True:
        header = _read_at(file, at, 110)
        if len(header) < 110:
            raise _truncation_error("cpio", begin, size)
        try:
            length, name_length = int(header[54:62], 16), int(header[94:102], 16)
        except ValueError:
            length, name_length = -1, -1
        if header[:6] not in (b"070701", b"070702") or length < 0 or not 0 < name_length <= _MAX_CPIO_NAME_BYTES:
            raise ImageError(f"its cpio part is damaged at byte {at}: no header is there")
        name = file.read(name_length).rstrip(b"\0")
        content = begin + _round_up_to_four(at - begin + 110 + name_length)
        end = begin + _round_up_to_four(content - begin + length)
        if content + length > size:
            raise _truncation_error("cpio", begin, size)
        on_progress(end - at)
        at = end
        if name == b"TRAILER!!!":
            return min(at, size)


def _round_up_to_four(length: int) -> int:
    return (length + 3) & ~3


class _Decompressor(Protocol):
    def feed(self, data: bytes) -> tuple[bytes, bool]: ...  # the output, and whether it needs more input

    @property
    def is_finished(self) -> bool: ...

    @property
    def unused_bytes(self) -> int: ...


class _GzipDecompressor:
    def __init__(self) -> None:
        self._decompressor = zlib.decompressobj(31)  # RFC 1952, with its check sum and length

    def feed(self, data: bytes) -> tuple[bytes, bool]:
        out = self._decompressor.decompress(self._decompressor.unconsumed_tail + data, _MAX_OUTPUT_BYTES)
        return out, not self._decompressor.unconsumed_tail

    @property
    def is_finished(self) -> bool:
        return self._decompressor.eof

    @property
    def unused_bytes(self) -> int:
        return len(self._decompressor.unused_data)


class _LzmaOrBzip2Decompressor:
    def __init__(self, decompressor: lzma.LZMADecompressor | bz2.BZ2Decompressor) -> None:
        self._decompressor = decompressor

    def feed(self, data: bytes) -> tuple[bytes, bool]:
        out = self._decompressor.decompress(data, _MAX_OUTPUT_BYTES)
        return out, self._decompressor.needs_input

    @property
    def is_finished(self) -> bool:
        return self._decompressor.eof

    @property
    def unused_bytes(self) -> int:
        return len(self._decompressor.unused_data)


def _make_decompressing_reader(
    kind: str, make_decompressor: Callable[[], _Decompressor]
) -> Callable[[BinaryIO, int, int, ReadProgressCallback], int]:
    def read(file: BinaryIO, begin: int, size: int, on_progress: ReadProgressCallback) -> int:
        unpacker, at, first_bytes, needs_input = make_decompressor(), begin, b"", True
        file.seek(at)
        while not unpacker.is_finished:
            data = file.read(CHUNK_BYTES) if needs_input else b""
            at += len(data)
            on_progress(len(data))
            is_input_exhausted = needs_input and not data
            out, needs_input = unpacker.feed(data)
            if is_input_exhausted and not out and not unpacker.is_finished:
                raise _truncation_error(kind, begin, size)
            first_bytes = (first_bytes + out[:6])[:6] if len(first_bytes) < 6 else first_bytes
        if not first_bytes.startswith(b"0707"):
            raise ImageError(
                f"its {kind} part at byte {begin} holds no cpio archive, but {_describe_content(first_bytes)}"
            )
        return at - unpacker.unused_bytes

    return read


def _read_zstd_frame(file: BinaryIO, begin: int, size: int, on_progress: ReadProgressCallback) -> int:
    """Read a zstd frame. RFC 8878 section 3.1.1: a header, then blocks with their lengths."""
    descriptor = _read_at(file, begin + 4, 1)
    if not descriptor:
        raise _truncation_error("zstd", begin, size)
    flags = descriptor[0]
    single, checksum = flags >> 5 & 1, flags >> 2 & 1
    content = (1 if single else 0, 2, 4, 8)[flags >> 6]
    at = begin + 5 + (0 if single else 1) + (0, 1, 2, 4)[flags & 3] + content
    last = False
    while not last:
        header = _read_at(file, at, 3)
        if len(header) < 3:
            raise _truncation_error("zstd", begin, size)
        word = int.from_bytes(header, "little")
        last, kind, length = bool(word & 1), word >> 1 & 3, word >> 3
        if kind == 3:
            raise ImageError(f"its zstd part is damaged at byte {at}: no block is there")
        step = 3 + (1 if kind == 1 else length)
        at += step
        on_progress(step)
        if at > size:
            raise _truncation_error("zstd", begin, size)
    at += 4 * checksum
    if at > size:
        raise _truncation_error("zstd", begin, size)
    return at


def _read_skippable_frame(file: BinaryIO, begin: int, size: int, on_progress: ReadProgressCallback) -> int:
    """Read a skippable frame (RFC 8878 section 3.1.2)."""
    header = _read_at(file, begin, 8)
    end = begin + 8 + int.from_bytes(header[4:8], "little")
    if len(header) < 8 or end > size:
        raise _truncation_error("zstd", begin, size)
    on_progress(end - begin)
    return end


def _read_legacy_lz4(file: BinaryIO, begin: int, size: int, on_progress: ReadProgressCallback) -> int:
    """Read an lz4 frame in the legacy format, the only one that the kernel supports.

    It consists of blocks with their lengths and has no end mark (lz4_Frame_format.md, "Legacy frame"), so a file
    truncated between two blocks is not detected.
    """
    at = begin + 4
    while at < size:
        header = _read_at(file, at, 4)
        length = int.from_bytes(header, "little")
        if length > _MAX_LZ4_BLOCK_BYTES or not length:
            break  # another part begins
        if len(header) < 4 or at + 4 + length > size:
            raise _truncation_error("lz4", begin, size)
        at += 4 + length
        on_progress(4 + length)
    return at


def _reject_lz4_frame(_file: BinaryIO, _begin: int, _size: int, _tick: ReadProgressCallback) -> int:
    raise ImageError("it is compressed in lz4's frame format, which the kernel does not read: use `lz4 -l`")


_FORMAT_MAGICS: Final = (
    (b"070701", "cpio"),
    (b"070702", "cpio"),
    (b"\x1f\x8b", "gzip"),
    (b"\xfd7zXZ\0", "xz"),
    (b"\x28\xb5\x2f\xfd", "zstd"),
    *((bytes((low, 0x2A, 0x4D, 0x18)), "zstd-skippable") for low in range(0x50, 0x60)),
    (b"\x02\x21\x4c\x18", "lz4"),
    (b"\x04\x22\x4d\x18", "lz4-frame"),
    (b"BZh", "bzip2"),
    (b"\x5d\0\0", "lzma"),
)
_READER_BY_FORMAT: Final[dict[str, Callable[[BinaryIO, int, int, ReadProgressCallback], int]]] = {
    "cpio": _read_cpio,
    "gzip": _make_decompressing_reader("gzip", _GzipDecompressor),
    "xz": _make_decompressing_reader(
        "xz", lambda: _LzmaOrBzip2Decompressor(lzma.LZMADecompressor(lzma.FORMAT_XZ, memlimit=_MAX_LZMA_MEMORY_BYTES))
    ),
    "lzma": _make_decompressing_reader(
        "lzma",
        lambda: _LzmaOrBzip2Decompressor(lzma.LZMADecompressor(lzma.FORMAT_ALONE, memlimit=_MAX_LZMA_MEMORY_BYTES)),
    ),
    "bzip2": _make_decompressing_reader("bzip2", lambda: _LzmaOrBzip2Decompressor(bz2.BZ2Decompressor())),
    "zstd": _read_zstd_frame,
    "zstd-skippable": _read_skippable_frame,
    "lz4": _read_legacy_lz4,
    "lz4-frame": _reject_lz4_frame,
}
