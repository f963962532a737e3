"""Read and write the files of a matchbox data directory for the gRPC API, in the form that matchbox gives them.

Groups and profiles are passed as dictionaries with the fields of their messages.
"""

from __future__ import annotations

import contextlib
import json
import os
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, Final

from plasmatui.base.files import sync_directory, write_atomic
from plasmatui.pxe.service.documents import Document, WrongDocumentError
from plasmatui.pxe.service.folder import LARGEST_FILE
from plasmatui.pxe.service.matchbox import read_selector

LONGEST_NAME: Final = 250
"""Most bytes of a name. With `.json`, it fits into the 255 bytes of a file's name."""
GROUPS, PROFILES = "groups", "profiles"

_GO_ESCAPES: Final = {ord(each): f"\\u{ord(each):04x}" for each in "<>&\u2028\u2029"} | dict.fromkeys(
    range(0xD800, 0xE000), "\ufffd"
)
"""Go's JSON escapes these characters, and replaces half of a surrogate pair."""

Fields = dict[str, Any]


class StoreError(Exception):
    """A request cannot be carried out. The message says why."""


def path_of(folder: str, name: str) -> str:
    """Return the path of a group, profile or template below the data directory.

    Raises:
        StoreError: the name would leave the folder, or the boot service would not read such a file.
    """
    is_json = folder in (GROUPS, PROFILES)
    if not name:
        raise StoreError("Id is required" if is_json else "Name is required")
    if len(name.encode()) > LONGEST_NAME:
        raise StoreError(f"The name {name[:40]!a}... is longer than {LONGEST_NAME} bytes. Choose a shorter one.")
    if "/" in name or name.startswith(".") or not name.isprintable():
        raise StoreError(
            f"{name!a} cannot be the name of a file in {folder}/. Choose a name that does not begin with a dot, and "
            "has no slash and no control character."
        )
    return f"{folder}/{name}.json" if is_json else f"{folder}/{name}"


def group_file(group: Any) -> bytes:
    """Return the file for a group's message. Raises StoreError if the boot service could not use it."""
    if not group.profile:
        raise StoreError("Group requires a Profile")
    try:
        metadata = json.loads(group.metadata or b"null", object_pairs_hook=_sorted_object)
        if not isinstance(metadata, dict | None):
            raise StoreError(f"The metadata of the group {group.id} is not a JSON object.")
        selector = dict(sorted(group.selector.items()))
        data = _encode(
            _filled(id=group.id, name=group.name, profile=group.profile, selector=selector, metadata=metadata)
        )
        read_selector(Document(data.decode()))
    except (ValueError, RecursionError) as error:
        raise StoreError(f"The selectors or the metadata of the group {group.id} are not valid: {error}") from None
    return data


def profile_file(profile: Any) -> bytes:
    """Return the file for a profile's message. Raises StoreError if it is too large."""
    fields = _filled(id=profile.id, name=profile.name, ignition_id=profile.ignition_id, cloud_id=profile.cloud_id)
    if profile.HasField("boot"):  # also an empty one: Terraform's provider crashes if it does not come back
        boot = profile.boot
        fields["boot"] = _filled(kernel=boot.kernel, initrd=list(boot.initrd), args=list(boot.args))
    return _encode(fields | _filled(generic_id=profile.generic_id))


class Store:
    """The files of a data directory. Each method waits for the disk, and raises StoreError if it fails."""

    def __init__(self, root: Path) -> None:
        self._root = root.absolute()

    def write(self, path: str, data: bytes) -> None:
        with _reporting(path, "written"):
            (self._root / path).parent.mkdir(0o755, exist_ok=True)
            write_atomic(self._root / path, data, 0o644)

    def delete(self, path: str) -> None:
        with _reporting(path, "deleted"):
            (self._root / path).unlink()
            sync_directory((self._root / path).parent)

    def read(self, path: str) -> bytes:
        with _reporting(path, "read"):
            file = self._root / path
            if file.stat().st_size > LARGEST_FILE or not file.is_file():
                raise StoreError(f"{path} is not a regular file of at most {LARGEST_FILE >> 20} MiB.")
            return file.read_bytes()

    def group(self, name: str) -> Fields:
        path = path_of(GROUPS, name)
        with _reporting(path, "read"):
            document = Document(self.read(path).decode(errors="replace"))
            fields: Fields = {key: _text(document.text(key)) for key in ("id", "name", "profile")}
            fields["selector"] = {_text(key): _text(value) for key, value in read_selector(document).items()}
            if document.has("metadata"):
                text = json.dumps(
                    document.object("metadata"), ensure_ascii=False, sort_keys=True, separators=(",", ":")
                )
                fields["metadata"] = text.translate(_GO_ESCAPES).encode()
            return fields | {"id": fields["id"] or name}

    def profile(self, name: str) -> Fields:
        path = path_of(PROFILES, name)
        with _reporting(path, "read"):
            document = Document(self.read(path).decode(errors="replace"))
            keys = ("id", "name", "ignition_id", "cloud_id", "generic_id")
            fields: Fields = {key: _text(document.text(key)) for key in keys}
            if document.has("boot"):
                boot = document.object("boot")
                lists = {key: [_text(each) for each in document.texts(key, boot)] for key in ("initrd", "args")}
                fields["boot"] = {"kernel": _text(document.text("kernel", boot)), **lists}
            return fields | {"id": fields["id"] or name}

    def all(self, folder: str, read: Callable[[str], Fields]) -> list[Fields]:
        """Return all groups or profiles by name. Like matchbox, leave out damaged ones; `serve` reports them."""
        with _reporting(folder, "read"):
            files = sorted(name for name in os.listdir(self._root / folder) if name.endswith(".json"))
        found = []
        for file in files:
            with contextlib.suppress(StoreError, UnicodeError):
                found.append(read(file.removesuffix(".json")))
        return found


@contextlib.contextmanager
def _reporting(path: str, action: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise StoreError(f"{path} cannot be {action}: {(error.strerror or str(error)).lower()}") from None
    except WrongDocumentError as error:
        raise StoreError(f"{path} is damaged in line {error.line or 1}: {error.message!a}") from None


def _filled(**fields: object) -> Fields:
    """Return the fields that are not empty, since matchbox leaves the others out."""
    return {key: value for key, value in fields.items() if value}


def _sorted_object(pairs: list[tuple[str, Any]]) -> Fields:
    return dict(sorted(pairs, key=lambda pair: pair[0]))


def _text(value: str) -> str:
    """Return text without half surrogate pairs, which JSON allows and protobuf does not."""
    return value.encode(errors="replace").decode()


def _encode(fields: Mapping[str, Any]) -> bytes:
    """Return indented JSON. Its size is checked while it grows, because indentation multiplies deeply nested input."""
    data = bytearray()
    for part in json.JSONEncoder(ensure_ascii=False, allow_nan=False, indent="\t").iterencode(fields):
        data += part.translate(_GO_ESCAPES).encode()
        if len(data) > LARGEST_FILE:
            raise StoreError(f"The file of {fields['id']} would be larger than {LARGEST_FILE >> 20} MiB.")
    return bytes(data)
