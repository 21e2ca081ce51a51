"""Backups in an object store: Amazon S3 and compatible services, Google Cloud Storage, Azure Blob Storage.

A multipart upload becomes an object only with its last part, so a partial object is never visible. A killed run leaves
parts behind that no listing shows; a lifecycle rule of the bucket ("incomplete multipart uploads") deletes them.
"""

from __future__ import annotations

import hashlib
import http.client
import os
import ssl
import threading
import urllib.request
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import timedelta
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, BinaryIO, TypeVar
from urllib.parse import quote, urlencode
from xml.etree import ElementTree

from ..desired.inventory.backup_locations import StoreAddress
from ..desired.inventory.encoding import read_bounded
from ..errors import Failed, Problem, UsageError
from ..local.debug_log import logged
from ..local.extras import extra_install_command
from ..remote.fleet import Fleet
from .cloud_credentials import S3_ENDPOINT, drop_empty_variables, read_store_options
from .cloud_errors import CREDENTIALS, Missing, describe, wants_sums
from .local_files import name_taken_error, open_new_file, piece_writer
from .store import Check, Sent, visible_files

if TYPE_CHECKING:
    from obstore import ObjectMeta

T = TypeVar("T")

PART = 8 << 20
"""The size of a part, and of the largest file sent in one request. Parts grow if there would be more than `PARTS`."""
PARTS = 9000
"""The most parts of one upload. S3 allows ten thousand."""
AT_A_TIME = 4
"""Parts uploaded in parallel."""
PIECE = 16 << 20
"""Bytes that are fetched in one request."""
QUICK_TIMEOUT = timedelta(seconds=20)
"""The timeout of a request without data."""
TRANSFER_TIMEOUT = timedelta(minutes=5)
"""The timeout of a request with a part. Four parts take that long at 1 Mbit/s."""
PATIENCE = timedelta(seconds=30)
"""How long a request is retried after a lost connection. A request without data gets a third of that."""
BACKOFF = {"init_backoff": timedelta(milliseconds=200), "max_backoff": timedelta(seconds=5), "base": 2}


@dataclass
class Bucket:
    """Objects below a prefix; see `BackupStore`. Safe to use from several threads."""

    url: str
    place: StoreAddress
    patience: timedelta = PATIENCE
    newly_created: bool = field(default=False, init=False)
    summing: bool = field(default=False, init=False)
    """Whether uploads carry the SHA-256 of each part. Only set if the store asks for it, because others refuse it."""

    def __post_init__(self) -> None:
        """Find the library and the credentials now: UsageError before anything else is done."""
        try:
            import obstore.exceptions
        except ImportError as error:
            raise UsageError(
                f"{self.url}: the library for {self.place.kind}:// is not installed",
                extra_install_command("offsite"),
            ) from error
        drop_empty_variables()
        self._options = read_store_options(self.place)
        self._uses_http = any(value.startswith("http://") for value in self._options.values())
        self._ca_options = _read_ca_bundle() if self.place.kind == "s3" else {}
        try:
            self._quick_client = self._new_client(QUICK_TIMEOUT, self.patience / 3)
        except (obstore.exceptions.BaseError, ValueError) as error:
            raise UsageError(f"{self.url}: {str(error).partition(chr(10))[0]}", CREDENTIALS) from error

    def sizes(self) -> dict[str, int]:
        import obstore

        objects = self._request(
            "list", "cannot be listed", lambda: obstore.list_with_delimiter(self._quick_client)["objects"]
        )
        return visible_files({metadata["path"]: metadata["size"] for metadata in objects})

    def put(self, name: str, source: Path, sent: Sent) -> None:
        with source.open("rb") as file:
            upload = Upload(file, sent, os.fstat(file.fileno()).st_size)
            just_uploaded = self._head(name) is None and self._try_upload(name, upload)
            if self._holds(name, upload, just_uploaded=just_uploaded):
                return
        if not just_uploaded:
            raise name_taken_error(self.url, name)
        self.remove(name)
        raise Failed(
            f"{self.url}: the stored copy of {name} differs from the uploaded file", "run the task again"
        )

    def get(self, name: str, into: Path, sent: Sent, check: Check | None = None) -> None:
        size = self._size(name)
        with open_new_file(into) as file:
            self._read(name, size, piece_writer(file, into, sent, check))

    def checksum(self, name: str) -> str:
        """Hash an object while it is downloaded; see `BackupStore.checksum`."""
        checksum = hashlib.sha256()
        self._read(name, self._size(name), checksum.update)
        return checksum.hexdigest()

    def remove(self, name: str) -> None:
        import obstore

        with suppress(Missing):
            self._request(
                "delete", f"{name} cannot be deleted", lambda: obstore.delete(self._quick_client, name)
            )

    def version(self, name: str) -> str | None:
        metadata = self._head(name)
        return metadata["version"] if metadata else None

    def query(self, words: Mapping[str, str]) -> ElementTree.Element | None:
        """Send S3 a query that the library lacks; None if the store refuses, fails or is not S3.

        The library still signs the request, as it has the credentials. It appends "/" and the object's name to
        the endpoint: with an empty name, that completes `delimiter=/`.
        """
        if self.place.kind != "s3":
            return None
        trust = ssl.create_default_context()
        with suppress(Problem, OSError, ValueError, http.client.HTTPException, ElementTree.ParseError):
            bucket = self._sign_url(self._options).partition("?")[0]
            endpoint = f"{bucket}?{urlencode(words, quote_via=quote)}&delimiter="
            url = self._sign_url(
                self._options | {S3_ENDPOINT: endpoint, "virtual_hosted_style_request": "true"}
            )
            if self._ca_options:
                trust.load_verify_locations(Path(os.environ["AWS_CA_BUNDLE"]).expanduser())
            with (
                logged(self.url, "query"),
                urllib.request.urlopen(url, timeout=QUICK_TIMEOUT.total_seconds(), context=trust) as answer,  # noqa: S310 (a checked endpoint)
            ):
                return ElementTree.fromstring(answer.read(PIECE))  # noqa: S314 (bounded; expat limits entities)
        return None

    def _sign_url(self, settings: Mapping[str, Any]) -> str:
        """Sign a GET of the bucket's root."""
        from obstore import sign, store

        client: Any = self._ca_options
        root = store.S3Store(
            self.place.host, client_options=client, retry_config={"max_retries": 0}, **settings
        )
        return self._request("sign", "cannot be read", lambda: sign(root, "GET", "", TRANSFER_TIMEOUT))

    def _try_upload(self, name: str, upload: Upload) -> bool:
        """Upload a file. False if that failed but the name exists now: maybe only the response was lost."""
        fleet = Fleet({})
        upload.over = fleet.stopping
        try:
            self._request("put", f"{name} cannot be stored", lambda: self._upload(name, upload), fleet)
        except Problem:
            if self._head(name) is None:
                raise
            return False
        return True

    def _upload(self, name: str, upload: Upload) -> None:
        """Upload a file; again with checksums if the store requires them."""
        from obstore.exceptions import BaseError

        try:
            self._send(name, upload)
        except BaseError as error:
            if self.summing or self.place.kind != "s3" or not wants_sums(error):
                raise
            self.summing = True
            self._data_client = self._new_client(TRANSFER_TIMEOUT, self.patience)
            upload.again()
            self._send(name, upload)

    def _send(self, name: str, upload: Upload) -> None:
        """Upload a large file in parts, and a small one in a single request that fails if the name is taken."""
        import obstore
        from obstore.exceptions import AlreadyExistsError, BaseError

        if upload.size > PART:
            parts = iter(partial(upload.read, upload.part), b"")
            obstore.put(self._data_client, name, parts, chunk_size=upload.part, max_concurrency=AT_A_TIME)
            return
        content = upload.read(PART)
        try:
            obstore.put(self._new_client(TRANSFER_TIMEOUT, timedelta(0)), name, content, mode="create")
        except AlreadyExistsError:
            raise
        except BaseError as error:
            # Some stores, such as Backblaze, lack conditional writes; the name was checked before.
            if wants_sums(error):
                raise
            lacks_conditional_writes = "NotImplemented" in str(error)
            obstore.put(self._data_client, name, content, mode=None if lacks_conditional_writes else "create")

    def _holds(self, name: str, upload: Upload, *, just_uploaded: bool) -> bool:
        """Whether the stored object equals our file.

        S3 reports a checksum unless a cloud key encrypts the object; then it is read back. Google and Azure report none:
        for a file that was just sent over TLS, the size has to be enough.
        """
        size_is_enough = just_uploaded and not self._uses_http and self.place.kind != "s3"
        metadata = self._head(name)
        if metadata is None or metadata["size"] != upload.size:
            return False
        if size_is_enough or (metadata["e_tag"] or "").strip('"') == upload.tag():
            return True
        upload.file.seek(0)
        return self.checksum(name) == hashlib.file_digest(upload.file, "sha256").hexdigest()  # type: ignore[arg-type]

    def _head(self, name: str) -> ObjectMeta | None:
        import obstore

        try:
            return self._request(
                "head", f"{name} cannot be looked up", lambda: obstore.head(self._quick_client, name)
            )
        except Missing:
            return None

    def _size(self, name: str) -> int:
        metadata = self._head(name)
        if metadata is None:
            raise Failed(f"{self.url}: {name} was not found")
        return int(metadata["size"])

    def _read(self, name: str, size: int, take: Callable[[bytes], object]) -> None:
        """Read an object in pieces. Each piece is a separate request, so it can be retried."""
        import obstore

        for start in range(0, size, PIECE):
            end = min(size, start + PIECE)
            piece = partial(obstore.get_range, self._data_client, name, start=start, end=end)
            take(bytes(self._request("get", f"{name} cannot be fetched", piece)))

    def _request(self, kind: str, failure: str, send: Callable[[], T], fleet: Fleet | None = None) -> T:
        """Send a request from a thread, because the library ignores Ctrl-C. An error's message starts with `failure`."""
        from obstore.exceptions import BaseError

        fleet = fleet or Fleet({})
        with logged(self.url, kind):
            (answer,) = fleet.spread({"": send}, lambda request: request()).values()
            if isinstance(answer, BaseError | OSError):
                raise describe(f"{self.url}: {failure}", answer, self.place.kind) from answer
            if isinstance(answer, Exception):
                raise answer
        return answer

    @cached_property
    def _data_client(self) -> Any:
        return self._new_client(TRANSFER_TIMEOUT, self.patience)

    def _new_client(self, timeout: timedelta, patience: timedelta) -> Any:
        """Create the library's store. It keeps its connections open, and retries interrupted requests."""
        from obstore import store

        kinds = {"s3": store.S3Store, "gs": store.GCSStore, "az": store.AzureStore}
        client = {"timeout": timeout, "connect_timeout": timedelta(seconds=10), "allow_http": self._uses_http}
        retries = {"max_retries": 20 if patience else 0, "retry_timeout": patience, "backoff": BACKOFF}
        single_deletes = {"disable_bulk_delete": True} if self.place.kind == "s3" else {}
        sums = {"checksum_algorithm": "SHA256"} if self.summing else {}
        return kinds[self.place.kind](
            self.place.host,
            prefix=self.place.path or None,
            client_options=client | self._ca_options,
            retry_config=retries,
            **single_deletes,
            **sums,
            **self._options,
        )


@dataclass
class Upload:
    """A file being uploaded. Records the checksums of its parts, from which S3 derives the object's."""

    file: BinaryIO
    sent: Sent
    size: int
    sums: list[bytes] = field(default_factory=list)  # the MD5 of each part
    furthest: int = 0
    """How many bytes were reported as progress."""
    over: threading.Event = field(default_factory=threading.Event)
    """Set when the run is interrupted: then no further part is read."""

    @property
    def part(self) -> int:
        """The size of a part: `PART`, or as much more as keeps the upload within `PARTS` parts."""
        return max(PART, -(-self.size // PARTS))  # the division rounds up

    def read(self, size: int = -1) -> bytes:
        if self.over.is_set():
            raise InterruptedError("the run is being interrupted")
        piece = self.file.read(size)
        if piece:
            self.sums.append(_md5(piece))
            new_bytes = self.file.tell() - self.furthest
            if new_bytes > 0:
                self.sent(new_bytes)
                self.furthest += new_bytes
        return piece

    def again(self) -> None:
        """Start again, without reporting the same progress twice."""
        self.file.seek(0)
        self.sums.clear()

    def tag(self) -> str:
        """Return the ETag that S3 gives the object. Reads the rest of the file."""
        while self.read(self.part):
            pass
        if self.size > PART:
            return f"{_md5(b''.join(self.sums)).hex()}-{len(self.sums)}"
        checksum = self.sums[0] if self.sums else _md5(b"")
        return checksum.hex()


def _read_ca_bundle() -> dict[str, Any]:
    """Return the client option that trusts the CAs in `AWS_CA_BUNDLE`, as Amazon's own tools do."""
    name = os.environ.get("AWS_CA_BUNDLE")
    try:
        return {"root_certificate": read_bounded(Path(name).expanduser())} if name else {}
    except OSError as error:
        raise UsageError(
            f"AWS_CA_BUNDLE: {name} cannot be read: {error.strerror}", "set it to a readable file"
        ) from error


def _md5(content: bytes) -> bytes:
    return hashlib.md5(content, usedforsecurity=False).digest()
