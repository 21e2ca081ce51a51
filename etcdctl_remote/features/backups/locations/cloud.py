"""Backups in an object store: Amazon S3 and compatible services, Google Cloud Storage, Azure Blob Storage.

A multipart upload becomes an object only with its last part, so a partial object is never visible. A killed run leaves
parts behind that no listing shows; a lifecycle rule of the bucket ("incomplete multipart uploads") deletes them.

"The library" is obstore. It is an optional extra, so each method imports it. It ignores Ctrl-C, so each request runs in a
thread while the caller waits. A `Fleet({})`, which has no hosts, serves only as that thread pool.
"""

import hashlib
import os
import threading
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import timedelta
from functools import cached_property, partial
from io import BufferedReader
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ....desired.inventory.backup_locations import StoreAddress
from ....errors import Failed, Problem, Refused, UsageError
from ....local.debug_log import log_work
from ....local.extras import extra_install_command
from ....remote.fleet import Fleet
from ..stored.local_files import name_taken_error, open_new_file, piece_writer
from .cloud_credentials import drop_empty_variables, read_store_options
from .cloud_errors import (
    CREDENTIALS,
    Missing,
    blames_region,
    describe,
    is_unexplained,
    wants_sums,
    wrong_region,
)
from .store import Check, Sent, visible_files

if TYPE_CHECKING:
    from obstore import ObjectMeta

    from .amazon import AmazonLogin


PART = 8 << 20
"""The usual size of a part, and that of the largest file that is sent in one request."""
MAX_PARTS = 9000  # of one upload; S3 allows ten thousand
PARALLEL_PARTS = 4
BYTES_PER_DOWNLOAD = 16 << 20
QUICK_TIMEOUT = timedelta(seconds=20)
"""The timeout of a request without data."""
TRANSFER_TIMEOUT = timedelta(minutes=5)
"""The timeout of a request with a part. Four parts take that long at 1 Mbit/s."""
PATIENCE = timedelta(seconds=30)
"""How long a request is retried after a lost connection. A request without data gets a third of that."""
BACKOFF = {"init_backoff": timedelta(milliseconds=200), "max_backoff": timedelta(seconds=5), "base": 2}


@dataclass
class Bucket:
    """The objects below a prefix, as a `BackupStore`. Safe to use from several threads."""

    url: str
    place: StoreAddress  # its `host` is the bucket, and its `path` the prefix
    patience: timedelta = PATIENCE
    newly_created: bool = field(default=False, init=False)
    sends_checksums: bool = field(default=False, init=False)
    """Whether uploads carry the SHA-256 of each part. Only set if the store asks for it, because others refuse it."""
    _amazon: AmazonLogin | None = field(default=None, init=False, repr=False)

    def __post_init__(self) -> None:
        """Find the library and the credentials now: UsageError before anything else is done."""
        try:
            import obstore.exceptions

            if self.place.kind == "s3":
                from .amazon import AmazonLogin
        except ImportError as error:
            raise UsageError(
                f"{self.url}: the library for {self.place.kind}:// is not installed",
                extra_install_command("offsite"),
            ) from error
        drop_empty_variables()
        if self.place.kind == "s3":
            self._amazon = AmazonLogin(self.place)
        self._options = self._amazon.options if self._amazon else read_store_options(self.place)
        self._uses_http = any(value.startswith("http://") for value in self._options.values())
        self._ca_options = self._amazon.read_ca_options() if self._amazon else {}
        try:
            self._quick_client = self._new_client(QUICK_TIMEOUT, self.patience / 3)
        except (obstore.exceptions.BaseError, ValueError) as error:
            first_line, _, _ = str(error).partition("\n")
            raise UsageError(f"{self.url}: {first_line}", CREDENTIALS) from error

    def sizes(self) -> dict[str, int]:
        return visible_files(self._list())

    def put(self, name: str, source: Path, sent: Sent) -> None:
        with source.open("rb") as file:
            upload = Upload(file, sent, os.fstat(file.fileno()).st_size)
            is_name_free = self._head(name) is None
            just_uploaded = self._try_upload(name, upload) if is_name_free else False
            if self._is_stored_intact(name, upload, just_uploaded=just_uploaded):
                return  # also if the same file was there before
        if not just_uploaded:
            raise name_taken_error(self.url, name)
        self.remove(name)
        raise Failed(
            f"{self.url}: the stored copy of {name} differs from the uploaded file", "run the task again"
        )

    def get(self, name: str, into: Path, sent: Sent, check: Check | None = None) -> None:
        size = self._size(name)
        with open_new_file(into) as file:
            self._download(name, size, piece_writer(file, into, sent, check))

    def checksum(self, name: str) -> str:
        checksum = hashlib.sha256()
        self._download(name, self._size(name), checksum.update)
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

    def query(self, operation: str, **parameters: str) -> dict[str, Any] | None:
        """Send S3 a request that the library lacks, by botocore's name; None if the store refuses, fails or is not S3."""
        if self._amazon:
            with suppress(Problem):
                return self._request(
                    "query", "cannot be read", partial(self._amazon.ask, operation, **parameters)
                )
        return None

    def _try_upload(self, name: str, upload: Upload) -> bool:
        """Upload a file. False if that failed but the name exists now: maybe only the response was lost."""
        fleet = Fleet({})  # its event `stopping` is set on Ctrl-C
        upload.interrupted = fleet.stopping
        send = partial(self._upload_with_checksum_retry, name, upload)
        try:
            self._request("put", f"{name} cannot be stored", send, fleet)
        except Problem:
            if self._head(name) is None:
                raise
            return False
        return True

    def _upload_with_checksum_retry(self, name: str, upload: Upload) -> None:
        from obstore.exceptions import BaseError

        try:
            self._upload(name, upload)
        except BaseError as error:
            if self.sends_checksums or self.place.kind != "s3" or not wants_sums(error):
                raise
            self.sends_checksums = True
            self._data_client = self._new_client(TRANSFER_TIMEOUT, self.patience)
            upload.rewind()
            self._upload(name, upload)

    def _upload(self, name: str, upload: Upload) -> None:
        """Upload a large file in parts, and a small one in a single request that fails if the name is taken."""
        import obstore
        from obstore.exceptions import AlreadyExistsError, BaseError

        if upload.size > PART:
            parts = iter(partial(upload.read, upload.part_size), b"")
            obstore.put(
                self._data_client, name, parts, chunk_size=upload.part_size, max_concurrency=PARALLEL_PARTS
            )
            return
        content = upload.read(PART)
        try:
            client_without_retries = self._new_client(TRANSFER_TIMEOUT, timedelta(0))
            obstore.put(client_without_retries, name, content, mode="create")
        except AlreadyExistsError:
            raise
        except BaseError as error:
            if wants_sums(error):
                raise  # the caller tries again with checksums
            # Some stores, such as Backblaze, lack the mode "create". `put` has already checked that the name is free.
            lacks_conditional_writes = "NotImplemented" in str(error)
            obstore.put(self._data_client, name, content, mode=None if lacks_conditional_writes else "create")

    def _is_stored_intact(self, name: str, upload: Upload, *, just_uploaded: bool) -> bool:
        """Whether the stored object equals our file.

        S3's ETag is a checksum, unless a cloud key encrypts the object. If it does not match, the object is read back.
        Google and Azure report no checksum: for a file that was just sent over TLS, the size has to be enough.
        """
        size_is_enough = just_uploaded and not self._uses_http and self.place.kind != "s3"
        metadata = self._head(name)
        if metadata is None or metadata["size"] != upload.size:
            return False
        if size_is_enough or (metadata["e_tag"] or "").strip('"') == upload.expected_etag():
            return True
        upload.file.seek(0)
        return self.checksum(name) == hashlib.file_digest(upload.file, "sha256").hexdigest()

    def _list(self) -> dict[str, int]:
        """Return the size of every object, by name."""
        import obstore

        objects = self._request(
            "list", "cannot be listed", lambda: obstore.list_with_delimiter(self._quick_client)["objects"]
        )
        return {metadata["path"]: metadata["size"] for metadata in objects}

    def _head(self, name: str) -> ObjectMeta | None:
        """Look an object up; None only if the store has shown that there is none.

        If an account may list only its prefix, Ceph answers 403 for a missing object. But that is also the answer for one
        that we may not read, and must not overwrite. So the listing decides.
        """
        import obstore

        try:
            return self._request(
                "head", f"{name} cannot be looked up", lambda: obstore.head(self._quick_client, name)
            )
        except Missing:
            return None
        except Refused:
            if name in self._list():
                raise
            return None

    def _size(self, name: str) -> int:
        metadata = self._head(name)
        if metadata is None:
            raise Failed(f"{self.url}: {name} was not found")
        return int(metadata["size"])

    def _download(self, name: str, size: int, take: Callable[[bytes], object]) -> None:
        """Pass an object to `take` in pieces. Each piece is a separate request, so it can be retried."""
        import obstore

        for start in range(0, size, BYTES_PER_DOWNLOAD):
            end = min(size, start + BYTES_PER_DOWNLOAD)
            fetch_piece = partial(obstore.get_range, self._data_client, name, start=start, end=end)
            take(bytes(self._request("get", f"{name} cannot be fetched", fetch_piece)))

    def _request[T](self, verb: str, failure: str, send: Callable[[], T], fleet: Fleet | None = None) -> T:
        """Call `send` in a thread, and translate the library's errors. `verb` is for the log; `failure` begins a message."""
        from obstore.exceptions import BaseError

        def log_in_and_send(request: Callable[[], T]) -> T:
            if self._amazon:
                self._amazon.keys()  # the library would hide why a login fails
            return request()

        fleet = fleet or Fleet({})
        with log_work(self.url, verb):
            answer = fleet.spread({verb: send}, log_in_and_send)[verb]  # the result, or its error
            if isinstance(answer, BaseError | OSError):
                message = f"{self.url}: {failure}"
                raise self._wrong_region(message, answer) or describe(
                    message, answer, self.place.kind
                ) from answer
            if isinstance(answer, Exception):
                raise answer
        return answer

    def _wrong_region(self, failure: str, error: Exception) -> Failed | None:
        """Return the problem, if the cause of this error is that the bucket is in another region."""
        if self._amazon is None or not (blames_region(error) or is_unexplained(error)):
            return None
        region = self._amazon.find_other_region()
        return wrong_region(failure, self.url, self.place, region) if region or blames_region(error) else None

    @cached_property
    def _data_client(self) -> Any:
        return self._new_client(TRANSFER_TIMEOUT, self.patience)

    def _new_client(self, timeout: timedelta, patience: timedelta) -> Any:
        """Create the library's store. It keeps its connections open, and retries interrupted requests."""
        from obstore import store

        store_classes = {"s3": store.S3Store, "gs": store.GCSStore, "az": store.AzureStore}
        client = {"timeout": timeout, "connect_timeout": timedelta(seconds=10), "allow_http": self._uses_http}
        retries = {"max_retries": 20 if patience else 0, "retry_timeout": patience, "backoff": BACKOFF}
        for_s3 = (
            {"disable_bulk_delete": True, "credential_provider": self._amazon.keys} if self._amazon else {}
        )
        checksums = {"checksum_algorithm": "SHA256"} if self.sends_checksums else {}
        return store_classes[self.place.kind](
            self.place.host,
            prefix=self.place.path or None,
            client_options=client | self._ca_options,
            retry_config=retries,
            **for_s3,
            **checksums,
            **self._options,
        )


@dataclass
class Upload:
    """A file being uploaded. Records the checksums of its parts, from which S3 derives the object's."""

    file: BufferedReader
    sent: Sent  # called with each number of newly read bytes, to show progress
    size: int
    part_md5s: list[bytes] = field(default_factory=list)
    reported_bytes: int = 0
    interrupted: threading.Event = field(default_factory=threading.Event)

    @property
    def part_size(self) -> int:
        """The size of a part: `PART`, or as much more as keeps the upload within `MAX_PARTS` parts."""
        return max(PART, -(-self.size // MAX_PARTS))  # the division rounds up

    def read(self, size: int = -1) -> bytes:
        if self.interrupted.is_set():
            raise InterruptedError("the run is being interrupted")
        piece = self.file.read(size)
        if piece:
            self.part_md5s.append(_md5(piece))
            new_bytes = self.file.tell() - self.reported_bytes
            if new_bytes > 0:
                self.sent(new_bytes)
                self.reported_bytes += new_bytes
        return piece

    def rewind(self) -> None:
        """Start again, without reporting the same progress twice."""
        self.file.seek(0)
        self.part_md5s.clear()

    def expected_etag(self) -> str:
        """Return S3's ETag: the file's MD5, or for several parts `MD5_OF_THEIR_MD5S-COUNT`. Reads the rest of the file."""
        while self.read(self.part_size):
            pass
        if self.size > PART:
            return f"{_md5(b''.join(self.part_md5s)).hex()}-{len(self.part_md5s)}"
        checksum = self.part_md5s[0] if self.part_md5s else _md5(b"")
        return checksum.hex()


def _md5(content: bytes) -> bytes:
    return hashlib.md5(content, usedforsecurity=False).digest()
