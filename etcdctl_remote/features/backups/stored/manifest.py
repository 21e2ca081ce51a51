"""The manifest of a backup: one JSON document that is stored next to it, and written last. Pure.

A file without its manifest is a snapshot, not yet a backup: its cluster is unknown, and so is whether it can be restored.

Any user with write access to a store can put a manifest there. So each value is validated. Format 2 is format 1 with
a `signature`. Format 3 adds `agreement` and `last_change`, and is signed if there is a key. Format 4 adds
`counted` and `fell_from`, and is written only where one of them is set. A manifest keeps its format, so that its signature
stays valid; one without `agreement` is read as not compared.
"""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime, timedelta
from functools import cache
from typing import Annotated, Any

from pydantic import Field, StrictBool, TypeAdapter, ValidationError, with_config

from ....desired.inventory.backup_locations import PKI
from ....desired.inventory.model import Version
from ....desired.inventory.value_checks import NAME
from ....errors import Failed
from ....values.untrusted import RELEASE, SHA256, line, number
from .agreement import Agreement, Confirmation
from .manifest_fields import (
    MESSAGE_LENGTH,
    Count,
    Hex,
    Message,
    NodeName,
    Seconds,
    Sha256,
    Time,
    format_time,
    full_match,
    require_keys,
    with_keys,
)

PLAIN = 1  # the numbers of the formats above
WITH_SIGNATURE = 2
WITH_AGREEMENT = 3
FORMAT = 4  # the newest format
MAX_MANIFEST_BYTES = 1 << 20  # a real one has a few thousand
SUFFIX = ".json"
"""Added to the name of a backup to name its manifest."""
STAMP = "%Y%m%dT%H%M%SZ"
CLOCK_TOLERANCE = timedelta(minutes=5)
"""By how much the clocks of two computers that take backups may differ."""
DRILLS = 100
"""How many drills (test restores) a manifest keeps: the most recent ones."""


_REQUIRED_KEYS = (
    "name",
    "cluster",
    "cluster_id",
    "node",
    "member_id",
    "version",
    "taken_at",
    "size",
    "sha256",
    "stored_size",
    "stored_sha256",
    "content",
    "drills",
)
"""The keys that every manifest has, whichever release wrote it."""


@dataclass(frozen=True)
class Drill:
    """The result of one test restore into a temporary member."""

    at: Time
    where: NodeName
    """`laptop`, or the node that ran the test restore."""
    ok: StrictBool
    seconds: Seconds
    said: Message = ""
    """What differed, or could not be compared; empty if everything matched the cluster."""


@dataclass(frozen=True)
class Content:
    """What a snapshot holds, as reported by a member restored from it. `hash` is etcd's HashKV at `revision`."""

    revision: Count
    compacted: Count
    keys: Count
    hash: Annotated[Hex, Field(lt=1 << 32)]


@dataclass(frozen=True)
class KeyCount:
    revision: Count
    keys: Count


@with_config(extra="forbid")
@dataclass(frozen=True)
class Manifest:
    """One backup. Sizes in bytes; sums are SHA-256 in hex."""

    name: Annotated[str, full_match("[A-Za-z0-9][A-Za-z0-9._-]{0,199}")]
    """The backup's file name: `CLUSTER-STAMP.db`, plus `.age` if it is encrypted."""
    cluster: Annotated[str, full_match(NAME.pattern)]
    cluster_id: Hex
    node: NodeName
    """The node that the snapshot came from. `member_id` is its member."""
    member_id: Hex
    version: Annotated[str, full_match(RELEASE.pattern)]
    """The etcd version on `node`. Earlier releases of this program kept a distributor's suffix."""
    taken_at: Time
    size: Count
    sha256: Sha256
    """The checksum of the snapshot itself, its trailer included."""
    stored_size: Count
    stored_sha256: Sha256
    """The checksum of the stored file. It differs from `sha256` if the file is encrypted."""
    content: Content | None = None
    """None if the backup was never restored."""
    drills: tuple[Annotated[Drill, with_keys("said")], ...] = ()
    """Oldest first."""
    seconds: Seconds = 0.0
    """How long it took to save the snapshot and to compare the members. It must stay 0 for a side: see `is_side`."""
    pki: str = ""
    """The encrypted file beside the backup that has the certificates and keys of the cluster; empty if there is none."""
    pki_sha256: Annotated[str, full_match(f"|{SHA256.pattern}")] = ""  # the leading "|" allows ""
    """The checksum of the file `pki`. It is written only in a signed manifest."""
    signature: Annotated[str, full_match("|[0-9a-f]{128}")] = ""
    """The Ed25519 signature of `text`, in hex; empty if it is unsigned."""
    agreement: Annotated[Agreement | None, with_keys("others", "why")] = None
    """Which members held the same data. None before format 3, and for the backups that hosts take on their own."""
    last_change: Annotated[str, full_match("[ -~]*")] = ""
    """The hosts' record of the cluster's last change, as `observed/host/change_record.py` encodes it; empty if none."""
    counted: KeyCount | None = None
    """The count without the canary's keys, unless `content` gives it. A host's backup timer asks its member."""
    fell_from: Count = 0
    """If the cluster had lost its history when this backup was taken: the revision that it had before. Otherwise 0."""

    @property
    def key_count(self) -> KeyCount | None:
        """How many keys of applications the backup holds, with or without a drill; None if that is unknown."""
        if self.content and (not self.counted or self.counted.revision != self.content.revision):
            return KeyCount(self.content.revision, self.content.keys)
        return self.counted

    @property
    def failed(self) -> bool:
        """Whether its last drill failed."""
        return bool(self.drills) and not self.drilled

    @property
    def drilled(self) -> bool:
        """Whether its last drill passed."""
        return bool(self.drills) and self.drills[-1].ok

    @property
    def is_side(self) -> bool:
        """Whether `recover` saved it from a side that it gave up. In every release, `backup` records its `seconds`."""
        is_unconfirmed = self.agreement is not None and self.agreement.verdict is Confirmation.UNCONFIRMED
        return is_unconfirmed and not self.seconds

    @property
    def shown_agreement(self) -> Agreement | None:
        """The agreement, with the true reason for a side. Releases up to 0.7.0 stored that there was no quorum."""
        return self.agreement.of_side() if self.agreement and self.is_side else self.agreement

    @property
    def objection(self) -> str:
        """Why the backup may not hold the cluster's true data, even if its drill passed; empty if there is no reason."""
        if self.fell_from:
            return f"it was taken after the cluster's revision had fallen from {self.fell_from}"
        return self.shown_agreement.objection if self.shown_agreement else ""

    @property
    def counts(self) -> bool:
        """Whether the backup can be the `latest`, and satisfy `backup.max_age`."""
        return self.drilled and not self.objection

    def too_new_for(self, version: Version) -> bool:
        """Whether a later minor version of etcd saved the backup, so that `version` may not understand its data."""
        saved_by = Version.parse_leading(self.version)
        return saved_by.minor_version != version.minor_version and saved_by > version

    def ahead(self, now: datetime) -> str:
        """Say that the backup is dated in the future, so that its age is unknown; empty if it is not."""
        if self.taken_at - now <= CLOCK_TOLERANCE:
            return ""
        return (
            f"it is dated {self.taken_at.astimezone(UTC):%Y-%m-%d %H:%M} UTC, but the time on this computer is "
            f"{now.astimezone(UTC):%Y-%m-%d %H:%M} UTC, so one of the clocks is or was wrong"
        )

    def with_content(self, content: Content, canary_keys: int) -> Manifest:
        """Return this manifest with what a drill has found, which replaces any earlier count."""
        counted = KeyCount(content.revision, content.keys - canary_keys)
        return replace(self, content=content, counted=counted if canary_keys or self.counted else None)

    def after(self, drill: Drill) -> Manifest:
        """Return this manifest with one more drill."""
        return replace(self, drills=(*self.drills, drill)[-DRILLS:])

    @property
    def format(self) -> int:
        """The oldest format that has its fields. The number is signed too, so a stored manifest must keep it."""
        if self.counted or self.fell_from:
            return FORMAT
        if self.agreement:
            return WITH_AGREEMENT
        return WITH_SIGNATURE if self.signature else PLAIN

    @property
    def text(self) -> bytes:
        """The bytes that are signed: everything except the signature.

        Every release must produce the same bytes for the same values, so never add a field to a released format. For that
        reason a manifest that is not signed yet already gets the format number that it will have once it is signed.
        """
        document = {"format": max(self.format, WITH_SIGNATURE), **_document(self)}
        del document["signature"]
        return json.dumps(document, sort_keys=True, separators=(",", ":")).encode()

    @property
    def sum(self) -> str:
        return hashlib.sha256(self.text).hexdigest()

    def encode(self) -> bytes:
        """Write the manifest as JSON: ids in hex, times in ISO 8601."""
        document = _document(self)
        if not self.signature:
            del document["pki_sha256"], document["signature"]
        document = {"format": self.format, **document}
        return json.dumps(document, indent=1).encode() + b"\n"

    @classmethod
    def decode(cls, text: bytes, where: str) -> Manifest:
        """Read what `encode` wrote. Raises `NoManifest` if `where` is damaged or not one of our manifests."""
        try:
            if len(text) > MAX_MANIFEST_BYTES:
                raise ValueError("it is too large")
            document = require_keys(_parse_json(text), "format", *_REQUIRED_KEYS)
            if number(document.pop("format")) > FORMAT:
                raise NoManifest(
                    f"{where} was written by a newer version of etcdctl-remote", "use that version"
                )
            return _validate(document)
        except (ValueError, TypeError) as error:
            why = line(error, 200)
            raise NoManifest(f"{where} is not a backup manifest: {why}", "check that file") from error


def _parse_json(text: bytes) -> object:
    if not text.strip():
        raise ValueError("it is empty")
    try:
        return json.loads(text)
    except (ValueError, RecursionError) as error:
        raise ValueError("it is not JSON") from error


class NoManifest(Failed):
    """A file is named like a manifest, but cannot be read as one."""


def _document(manifest: Manifest) -> dict[str, Any]:
    """Convert a manifest to JSON values that read back unchanged. Unset fields of formats 3 and 4 are left out."""
    content = manifest.content and {**asdict(manifest.content), "hash": f"{manifest.content.hash:08x}"}
    drills = [
        {
            **asdict(drill),
            "at": format_time(drill.at),
            "seconds": float(drill.seconds),
            "said": line(drill.said, MESSAGE_LENGTH),
        }
        for drill in manifest.drills
    ]
    document = {
        **asdict(manifest),
        "cluster_id": f"{manifest.cluster_id:x}",
        "member_id": f"{manifest.member_id:x}",
        "taken_at": format_time(manifest.taken_at),
        "content": content,
        "drills": drills,
        "seconds": float(manifest.seconds),
    }
    del document["agreement"]  # `Agreement` writes its own JSON, below
    for optional in ("last_change", "counted", "fell_from"):
        if not document[optional]:
            del document[optional]
    if manifest.agreement:
        document["agreement"] = manifest.agreement.document()
    return document


@cache
def _adapter() -> TypeAdapter[Manifest]:
    return TypeAdapter(Manifest)


def _validate(document: Mapping[str, Any]) -> Manifest:
    """Raise ValueError for the first value that is invalid."""
    try:
        manifest = _adapter().validate_python(document)
    except ValidationError as invalid:
        error = invalid.errors()[0]
        key = ".".join(map(str, error["loc"]))
        messages = {
            "missing": f"it has no {key}",
            "unexpected_keyword_argument": f"it has an unknown field: {key}",
        }
        raise ValueError(messages.get(error["type"], f"its {key} cannot be {error['input']!r}")) from invalid
    if manifest.pki not in ("", pki_of(manifest.name)):
        raise ValueError(f"its pki cannot be {manifest.pki!r}")
    return replace(manifest, drills=manifest.drills[-DRILLS:])


def pki_of(name: str) -> str:
    """Name the encrypted certificates beside a backup."""
    return f"{name.removesuffix('.age')}{PKI}"


def name_of(cluster: str, taken_at: datetime) -> str:
    return f"{cluster}-{taken_at:{STAMP}}.db"


def time_in_name(name: str) -> datetime | None:
    """Read when a backup was taken from its name; None if that has no possible date."""
    stamp = name.rpartition("-")[2].partition(".")[0]
    try:
        return datetime.strptime(stamp, STAMP).replace(tzinfo=UTC)
    except ValueError:
        return None
