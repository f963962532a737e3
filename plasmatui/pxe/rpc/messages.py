"""The messages of matchbox's gRPC API, with the names and field numbers of matchbox 0.11.

They are declared here and built when the module is loaded. Generated code would be tied to one version of protobuf.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

_Field = descriptor_pb2.FieldDescriptorProto
_Fields = Mapping[int, tuple[str, str]]
"""The name and the type of each field, by its number."""

_STRING, _BYTES, _STRINGS, _MAP = "string", "bytes", "repeated string", "map<string, string>"
_GROUP, _PROFILE = ".storagepb.Group", ".storagepb.Profile"

_STORED: Final[Mapping[str, _Fields]] = {
    "Group": {
        1: ("id", _STRING),
        2: ("name", _STRING),
        3: ("profile", _STRING),
        4: ("selector", _MAP),
        5: ("metadata", _BYTES),
    },
    "Profile": {
        1: ("id", _STRING),
        2: ("name", _STRING),
        3: ("ignition_id", _STRING),
        4: ("cloud_id", _STRING),
        5: ("boot", ".storagepb.NetBoot"),
        6: ("generic_id", _STRING),
    },
    "NetBoot": {1: ("kernel", _STRING), 2: ("initrd", _STRINGS), 4: ("args", _STRINGS)},
}

_ID: Final[_Fields] = {1: ("id", _STRING)}
_NAME: Final[_Fields] = {1: ("name", _STRING)}
_LABELS: Final[_Fields] = {1: ("labels", _MAP)}

_CALLS: Final[Mapping[str, tuple[_Fields, _Fields]]] = {
    "GroupPut": ({1: ("group", _GROUP)}, {}),
    "GroupGet": (_ID, {1: ("group", _GROUP)}),
    "GroupDelete": (_ID, {}),
    "GroupList": ({}, {1: ("groups", f"repeated {_GROUP}")}),
    "ProfilePut": ({1: ("profile", _PROFILE)}, {}),
    "ProfileGet": (_ID, {1: ("profile", _PROFILE)}),
    "ProfileDelete": (_ID, {}),
    "ProfileList": ({}, {1: ("profiles", f"repeated {_PROFILE}")}),
    "IgnitionPut": ({**_NAME, 2: ("config", _BYTES)}, {}),
    "IgnitionGet": (_NAME, {1: ("config", _BYTES)}),
    "IgnitionDelete": (_NAME, {}),
    "GenericPut": ({**_NAME, 2: ("config", _BYTES)}, {}),
    "GenericGet": (_NAME, {1: ("config", _BYTES)}),
    "GenericDelete": (_NAME, {}),
    "SelectGroup": (_LABELS, {1: ("group", _GROUP)}),
    "SelectProfile": (_LABELS, {1: ("profile", _PROFILE)}),
}
"""The fields of the request and of the response, by method."""


def request_class(method: str) -> Any:
    """Return the class of a method's request."""
    return message_factory.GetMessageClass(_POOL.FindMessageTypeByName(f"serverpb.{method}Request"))


def response_class(method: str) -> Any:
    """Return the class of a method's response."""
    return message_factory.GetMessageClass(_POOL.FindMessageTypeByName(f"serverpb.{method}Response"))


def _describe(name: str, fields: _Fields) -> descriptor_pb2.DescriptorProto:
    message = descriptor_pb2.DescriptorProto(name=name)
    for number, (field_name, kind) in fields.items():
        if kind == _MAP:  # protobuf defines a map as a list of messages with a key and a value
            entry = _describe(f"{field_name.title()}Entry", {1: ("key", _STRING), 2: ("value", _STRING)})
            entry.options.map_entry = True
            message.nested_type.append(entry)
            kind = f"repeated {entry.name}"
        repeated, _, kind = kind.rpartition(" ")
        label = _Field.LABEL_REPEATED if repeated else _Field.LABEL_OPTIONAL
        field = message.field.add(name=field_name, number=number, label=label)
        field.type = {_STRING: _Field.TYPE_STRING, _BYTES: _Field.TYPE_BYTES}.get(kind, _Field.TYPE_MESSAGE)
        if field.type == _Field.TYPE_MESSAGE:
            field.type_name = kind
    return message


def _build_pool() -> descriptor_pool.DescriptorPool:
    calls: dict[str, _Fields] = {}
    for method, (request, response) in _CALLS.items():
        calls |= {f"{method}Request": request, f"{method}Response": response}
    pool = descriptor_pool.DescriptorPool()
    for package, messages, imports in (("storagepb", _STORED, ()), ("serverpb", calls, ("storagepb",))):
        file = descriptor_pb2.FileDescriptorProto(name=package, package=package, syntax="proto3", dependency=imports)
        file.message_type.extend(_describe(name, fields) for name, fields in messages.items())
        pool.AddSerializedFile(file.SerializeToString())
    return pool


_POOL: Final = _build_pool()
