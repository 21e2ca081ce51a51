"""Read single fields of a value that an API server has stored, as protobuf or as JSON. Pure.

A field is given by its number and its name, which Kubernetes never changes within a version of its API. The value is
untrusted: a field that is malformed, or has another type, counts as absent.
"""

import json
import re
from dataclasses import dataclass

from ....etcd.api import protobuf

Field = tuple[int, str]

_PROTOBUF = b"k8s\0"
_ENCRYPTED = re.compile(rb"k8s:enc:([^:]+:[^:]+:[^:]+):")
"""The provider, its version, and the name of the key."""


@dataclass(frozen=True)
class Fields:
    """One message of a value, or one of its plain fields."""

    content: object = None  # bytes of protobuf, parsed JSON, or a plain value

    def at(self, *path: Field) -> list[Fields]:
        """Return all fields at a path. A repeated field gives several."""
        level = [self]
        for field in path:
            level = [Fields(child) for parent in level for child in parent._children(field)]
        return level

    def texts(self, *path: Field) -> list[bytes]:
        contents = (each.content for each in self.at(*path))
        encoded = (each.encode(errors="replace") if isinstance(each, str) else each for each in contents)
        return [each for each in encoded if isinstance(each, bytes)]

    def text(self, *path: Field) -> bytes:
        return next(iter(self.texts(*path)), b"")

    def numbers(self, *path: Field) -> list[int]:
        return [each.content for each in self.at(*path) if isinstance(each.content, int)]

    def _children(self, field: Field) -> list[object]:
        number, name = field
        if isinstance(self.content, bytes):
            return [value for tag, value in protobuf.fields(self.content) if tag == number]
        value = self.content.get(name) if isinstance(self.content, dict) else None
        if value is None:
            return []
        return value if isinstance(value, list) else [value]


def decode(value: bytes) -> tuple[Fields, Fields]:
    """Return (TypeMeta, the object), empty if unreadable. In JSON, one document has the fields of both."""
    if value.startswith(_PROTOBUF):
        envelope = Fields(value[len(_PROTOBUF) :])
        return Fields(envelope.text((1, "typeMeta"))), Fields(envelope.text((2, "raw")))
    try:
        document = Fields(json.loads(value) if value.startswith(b"{") else None)
    except ValueError, RecursionError:
        document = Fields()
    return document, document


def encryption_key(value: bytes) -> bytes:
    """Return `PROVIDER:VERSION:NAME` of the key that a value is encrypted with; empty if it is not encrypted."""
    match = _ENCRYPTED.match(value)
    return match[1] if match else b""
