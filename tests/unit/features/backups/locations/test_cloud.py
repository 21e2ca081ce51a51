"""Object stores that refuse requests, and credentials: read where each cloud's tools keep them, or reported as missing."""

import os
import ssl
import subprocess
import sys
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from datetime import timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import MappingProxyType

import pytest

from etcdctl_remote.desired.inventory.backup_locations import parse
from etcdctl_remote.errors import Failed, Problem, Refused, Unreachable, UsageError
from etcdctl_remote.features.backups.locations.cloud import Bucket
from etcdctl_remote.features.backups.locations.cloud_credentials import read_store_options
from etcdctl_remote.features.backups.locations.versioned_buckets import hidden_backups, keeps_deleted
from tests.unit.pki import openssl

S3 = parse("s3://backups/etcd")
PAGE = Path(__file__).parents[5] / "docs" / "backups.md"

pytestmark = pytest.mark.usefixtures("no_cloud_credentials")


@pytest.mark.parametrize("url", ["s3://b1/x", "gs://b1/x", "az://b1/x"])
def test_missing_credentials_are_a_usage_error_before_any_request(
    url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The error says which variables to export, and comes before any library could ask a metadata server."""
    monkeypatch.setenv("AZURE_STORAGE_ACCOUNT_NAME", "account")
    clients: list[object] = []  # gets an entry for each attempt to create a client
    monkeypatch.setattr(Bucket, "_new_client", lambda *words: clients.append(words))
    with pytest.raises(UsageError, match=f"{url[:7]}.*no credentials") as caught:
        Bucket(url, parse(url))
    assert clients == []
    assert "export" in caught.value.hint or "gcloud" in caught.value.hint


def test_azure_needs_an_account() -> None:
    with pytest.raises(UsageError, match="the storage account is not set"):
        read_store_options(parse("az://b1/x"))


ACCOUNT = "AZURE_STORAGE_ACCOUNT_NAME=account"


@pytest.mark.parametrize(
    # The URL's scheme, the environment, the text of a file, and a part of the error. FILE is that file's path.
    ("kind", "variables", "file", "expected"),
    [
        (
            "gs",
            "GOOGLE_APPLICATION_CREDENTIALS=FILE",
            '{"type": "external_account"}',
            "type external_account",
        ),
        ("az", f"{ACCOUNT} AZURE_CLIENT_SECRET=x AZURE_CLIENT_ID=y", "", "without AZURE_TENANT_ID"),
        ("az", f"{ACCOUNT} AZURE_USE_AZURE_CLI=false", "", "no credentials"),
        ("az", "AZURE_STORAGE_CONNECTION_STRING=x", "", "AZURE_STORAGE_CONNECTION_STRING is not supported"),
    ],
)
def test_unusable_credentials_are_refused_by_name(kind, variables, file, expected, tmp_path) -> None:
    """The library would ask a metadata server instead."""
    path = tmp_path / "file"
    path.write_text(file)
    environ = {
        name: str(path) if value == "FILE" else value
        for name, value in (each.split("=") for each in variables.split())
    }
    with pytest.raises(UsageError, match=expected):
        read_store_options(parse(f"{kind}://b1/x"), {"HOME": str(tmp_path), **environ})


@pytest.mark.parametrize("library", ["obstore", "botocore"])
def test_missing_library_gives_the_install_command(library: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delitem(sys.modules, "etcdctl_remote.features.backups.locations.amazon", raising=False)
    monkeypatch.setitem(sys.modules, library, None)  # makes its import fail
    with pytest.raises(UsageError, match="the library for s3:// is not installed") as caught:
        Bucket("s3://backups/etcd", S3)
    assert caught.value.hint.startswith(f"{sys.executable} -m pip install ")
    assert "'obstore" in caught.value.hint


def test_botocore_is_not_loaded_without_a_bucket() -> None:
    code = "import sys, etcdctl_remote.features.backups.list; sys.exit('botocore' in sys.modules)"
    subprocess.run([sys.executable, "-c", code], check=True)


class ScriptedS3(BaseHTTPRequestHandler):
    """Refuses requests as real stores do. `answers` has an HTTP status and an S3 error code for each method."""

    answers: dict[str, tuple[int, str]]
    uploaded: dict[str, bytes]  # by path

    def answer(self) -> None:
        content = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        status, code = self.answers.get(self.command, (200, ""))
        # An error is sent to every request of its method, but NotImplemented only to a conditional request.
        if code and (code != "NotImplemented" or "If-None-Match" in self.headers):
            return self.respond(status, f"<Error><Code>{code}</Code><Message>No.</Message></Error>".encode())
        # Otherwise act as a store. A GET is answered as a range that covers the whole file.
        if self.command == "PUT":
            self.uploaded[self.path] = content
        stored = self.uploaded.get(self.path, b"")
        if self.command == "GET":
            return self.respond(206, stored, {"Content-Range": f"bytes 0-{len(stored) - 1}/{len(stored)}"})
        return self.respond(200 if stored else 404, stored)

    def respond(self, status: int, body: bytes, headers: Mapping[str, str] = MappingProxyType({})) -> None:
        self.send_response(status)
        default_headers = {
            "Content-Length": str(len(body)),
            "ETag": '"opaque"',
            "Last-Modified": "Sun, 20 Dec 2026 10:15:00 GMT",
        }
        for name, value in {**default_headers, **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    do_GET = do_HEAD = do_PUT = do_DELETE = answer

    def log_message(self, format: str, *args: object) -> None:
        pass


@pytest.fixture
def keys(no_cloud_credentials: None, monkeypatch: pytest.MonkeyPatch) -> None:
    """Set credentials that the fake stores accept."""
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "test")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "test")


@pytest.fixture
def scripted_store(keys: None) -> Iterator[Bucket]:
    """A store whose answers a test chooses."""
    ScriptedS3.answers = {}
    ScriptedS3.uploaded = {}
    with ThreadingHTTPServer(("127.0.0.1", 0), ScriptedS3) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        url = f"s3://backups/etcd?endpoint=http://127.0.0.1:{server.server_port}"
        yield Bucket(url, parse(url), patience=timedelta(seconds=1))
        server.shutdown()


@pytest.mark.usefixtures("keys")
def test_store_with_a_private_ca_needs_aws_ca_bundle(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    ca = openssl.root(tmp_path, "ca")
    names = "subjectAltName=IP:127.0.0.1\nextendedKeyUsage=serverAuth\n"
    leaf = openssl.intermediate(ca, tmp_path, "minio", extensions=names)

    with serve_over_tls(leaf.certificate, leaf.key) as bucket:
        with pytest.raises(Unreachable, match="its certificate is not accepted: UnknownIssuer") as caught:
            # Any request would do. This one needs no file.
            bucket.remove("one")
        assert "AWS_CA_BUNDLE" in caught.value.message, "some tasks show no hint for a location"

        monkeypatch.setenv("AWS_CA_BUNDLE", str(ca.certificate))
        Bucket(bucket.url, bucket.place, patience=timedelta(seconds=1)).remove("one")

    monkeypatch.setenv("AWS_CA_BUNDLE", str(tmp_path / "none"))
    with pytest.raises(UsageError, match=r"AWS_CA_BUNDLE: .* cannot be read"):
        Bucket("s3://backups", S3)


@pytest.mark.slow
@pytest.mark.parametrize(
    # The certificate is a CA's, names no host, or is of X.509 version 1. `why` is the TLS library's word for that.
    ("extensions", "why"),
    [
        (
            "subjectAltName=IP:127.0.0.1\nbasicConstraints=critical,CA:TRUE\n",
            "CaUsedAsEndEntity",
        ),
        ("basicConstraints=CA:FALSE\n", "NotValidForName"),
        ("", "UnsupportedCertVersion"),
    ],
)
@pytest.mark.usefixtures("keys")
def test_unusable_self_signed_certificate_is_refused_with_a_working_fix(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, extensions: str, why: str
) -> None:
    self_signed = openssl.root(tmp_path, "127.0.0.1", extensions=extensions)
    if not extensions:  # make a certificate of X.509 version 1
        csr = openssl.openssl("req", "-new", "-key", self_signed.key, "-subj", "/CN=127.0.0.1")
        self_signed.certificate.write_bytes(
            openssl.openssl("x509", "-req", "-signkey", self_signed.key, stdin=csr)
        )
    monkeypatch.setenv("AWS_CA_BUNDLE", str(self_signed.certificate))

    with (
        serve_over_tls(self_signed.certificate, self_signed.key) as bucket,
        pytest.raises(Unreachable, match=why) as caught,
    ):
        bucket.remove("one")
    assert "CA:FALSE, and has the host in subjectAltName" in caught.value.hint

    # The manual's command must make a certificate that is accepted.
    self_signed.key.rename(tmp_path / "private.key")
    (command,) = [line.strip() for line in PAGE.read_text().splitlines() if "openssl req -x509 -new" in line]
    subprocess.run(
        command.replace("DNS:", "IP:").replace("HOST", "127.0.0.1").split(), check=True, cwd=tmp_path
    )
    monkeypatch.setenv("AWS_CA_BUNDLE", str(tmp_path / "public.crt"))
    with serve_over_tls(tmp_path / "public.crt", tmp_path / "private.key") as bucket:
        bucket.remove("one")


@contextmanager
def serve_over_tls(certificate: Path, key: Path) -> Iterator[Bucket]:
    """Serve a store over TLS."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    ScriptedS3.answers = {}
    ScriptedS3.uploaded = {}
    with ThreadingHTTPServer(("127.0.0.1", 0), ScriptedS3) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"s3://backups/etcd?endpoint=https://127.0.0.1:{server.server_port}"
        yield Bucket(url, parse(url), patience=timedelta(seconds=1))
        server.shutdown()


@pytest.mark.parametrize(
    ("status", "code", "kind"),
    [
        (403, "InvalidAccessKeyId", UsageError),
        (403, "AccessDenied", Refused),
        (404, "NoSuchBucket", Failed),
    ],
)
def test_store_error_is_reported_with_its_code_and_message(
    scripted_store: Bucket, status: int, code: str, kind: type[Problem]
) -> None:
    ScriptedS3.answers = {"GET": (status, code)}
    with pytest.raises(kind, match=f"cannot be listed: {code}: No") as caught:
        scripted_store.sizes()
    assert type(caught.value) is kind


@pytest.mark.parametrize("variable", ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"])
def test_the_address_wins_over_a_variable(scripted_store: Bucket, variable, tmp_path, monkeypatch) -> None:
    """The `endpoint` of the store's URL wins. The variable first names another path of that server, and is then empty."""
    (tmp_path / "one").write_bytes(b"one")
    for name, value in (("set", f"{scripted_store.place.options['endpoint']}/other"), ("empty", "")):
        monkeypatch.setenv(variable, value)
        Bucket(scripted_store.url, scripted_store.place).put(name, tmp_path / "one", lambda count: None)
    assert list(ScriptedS3.uploaded) == ["/backups/etcd/set", "/backups/etcd/empty"]
    # The empty variable was removed, so that the library does not take it for a URL.
    assert variable not in os.environ


def test_missing_permission_to_list_versions_is_not_an_error(scripted_store: Bucket) -> None:
    """Listing versions is an optional permission."""
    ScriptedS3.answers = {"GET": (403, "AccessDenied")}
    assert hidden_backups(scripted_store, "demo") == ()
    assert not keeps_deleted(scripted_store, "one")


def test_store_with_object_lock_accepts_uploads_and_refuses_deletes(
    scripted_store: Bucket, tmp_path: Path
) -> None:
    (tmp_path / "one").write_bytes(b"one")
    ScriptedS3.answers = {"DELETE": (403, "AccessDenied")}
    scripted_store.put("one", tmp_path / "one", lambda count: None)
    with pytest.raises(Refused, match="one cannot be deleted: AccessDenied") as caught:
        scripted_store.remove("one")
    assert "locks" in caught.value.hint


def test_store_without_conditional_put_still_refuses_to_overwrite(
    scripted_store: Bucket, tmp_path: Path
) -> None:
    """The name is checked before the upload. This store's ETag is no checksum, so the content is read back."""
    (tmp_path / "one").write_bytes(b"one")
    (tmp_path / "two").write_bytes(b"two")
    ScriptedS3.answers = {"PUT": (501, "NotImplemented")}
    scripted_store.put("name", tmp_path / "one", lambda count: None)
    assert list(ScriptedS3.uploaded.values()) == [b"one"]
    scripted_store.put("name", tmp_path / "one", lambda count: None)  # the same content again is no error
    with pytest.raises(Refused, match="a different file named name already exists"):
        scripted_store.put("name", tmp_path / "two", lambda count: None)
