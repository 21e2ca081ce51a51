"""A bucket in another region, and Ceph with an account that may list only its prefix."""

import hashlib
import threading
from datetime import timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

import pytest

from etcdctl_remote.desired.inventory.backup_locations import parse
from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.features.backups.locations.cloud import PART, Bucket

FOLDER = "/backups/etcd/"
ENTRY = (
    "<Contents><Key>etcd/{}</Key><Size>{}</Size><LastModified>2026-12-20T10:15:00Z</LastModified></Contents>"
)


class Store(ThreadingHTTPServer):
    """S3 as Ceph serves it: a missing object is forbidden. It ignores the conditions of a write, as old versions do."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.endpoint = f"http://127.0.0.1:{self.server_port}"
        self.objects = {}
        self.writes = []
        self.may_read = True
        self.may_list = True
        self.region = "us-east-1"
        self.region_header = ""
        self.refusal = (301, "PermanentRedirect")  # for a request that is signed for another region


class Handler(BaseHTTPRequestHandler):
    def answer(self):
        store = self.server
        content = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        url = urlsplit(self.path)
        name = url.path.removeprefix(FOLDER)
        if f"/{store.region}/s3/" not in self.headers["Authorization"]:
            self.refuse(*store.refusal)
        elif self.command in ("PUT", "POST"):
            store.writes.append(name)
            store.objects[name] = content
            self.respond(200, b"")
        elif parse_qs(url.query).get("prefix") == ["etcd/"] and store.may_list:
            entries = "".join(ENTRY.format(key, len(value)) for key, value in store.objects.items())
            self.respond(200, f"<ListBucketResult>{entries}</ListBucketResult>".encode())
        elif self.command == "HEAD" and name in store.objects and store.may_read:
            self.respond(200, store.objects[name])
        else:
            self.refuse(403, "AccessDenied")

    def refuse(self, status, code):
        self.respond(
            status, f"<Error><Code>{code}</Code><Message>Not in this region.</Message></Error>".encode()
        )

    def respond(self, status, body):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("ETag", hashlib.md5(body, usedforsecurity=False).hexdigest())
        self.send_header("Last-Modified", "Sun, 20 Dec 2026 10:15:00 GMT")
        if self.server.region_header:
            self.send_header("x-amz-bucket-region", self.server.region_header)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    do_GET = do_HEAD = do_PUT = do_POST = answer

    def log_message(self, format, *args):
        pass


@pytest.fixture
def store(no_cloud_credentials, monkeypatch):
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "test")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "test")
    with Store() as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def put(tmp_path):
    """Return a function that stores some content as `name`."""

    def put_content(bucket, content):
        (tmp_path / "file").write_bytes(content)
        bucket.put("name", tmp_path / "file", lambda count: None)

    return put_content


def bucket_at(url):
    return Bucket(url, parse(url), patience=timedelta(seconds=1))


def bucket_in(store, options=""):
    return bucket_at(f"s3://backups/etcd?endpoint={store.endpoint}{options}")


def test_a_forbidden_name_that_the_listing_lacks_is_free(store, put, tmp_path):
    bucket = bucket_in(store)
    with pytest.raises(Failed, match="name was not found"):
        bucket.get("name", tmp_path / "back", lambda count: None)
    put(bucket, b"one")
    assert store.objects == {"name": b"one"}


@pytest.mark.parametrize("size", [4, PART + 1], ids=["one request", "parts"])
@pytest.mark.parametrize(
    ("may_read", "may_list", "expected"),
    [
        (True, True, "a different file named name already exists"),
        (False, True, "name cannot be looked up"),
        (False, False, "cannot be listed: AccessDenied"),
    ],
)
def test_a_stored_object_is_not_overwritten_whatever_is_forbidden(
    store, put, size, may_read, may_list, expected
):
    store.objects["name"] = b"one"
    store.may_read = may_read
    store.may_list = may_list
    with pytest.raises(Refused, match=expected):
        put(bucket_in(store), bytes(size))
    assert store.writes == []


@pytest.mark.parametrize(
    ("refusal", "options"),
    [
        ((301, "PermanentRedirect"), ""),
        ((400, "AuthorizationHeaderMalformed"), "&region=eu-west-3"),
        ((400, "IllegalLocationConstraintException"), ""),
    ],
)
def test_a_bucket_in_another_region_gets_an_address_that_works(store, put, refusal, options):
    store.region = store.region_header = "eu-west-1"
    store.refusal = refusal
    bucket = bucket_in(store, options)
    for request in (bucket.sizes, lambda: put(bucket, b"one")):
        with pytest.raises(
            Failed, match=r"in another region, so its address needs \?.*region=eu-west-1\n"
        ) as caught:
            request()
    put(bucket_at(caught.value.hint.split()[-1]), b"one")
    assert store.objects == {"name": b"one"}


@pytest.mark.parametrize("header", ["", "eu`reboot`"])
def test_a_region_that_the_store_does_not_name_is_left_to_the_reader(store, header):
    store.region = "eu-west-1"
    store.region_header = header
    with pytest.raises(Failed, match=r"region=REGION$"):
        bucket_in(store).sizes()


@pytest.mark.parametrize("header", ["", "us-east-1"])
def test_a_bad_request_alone_does_not_blame_the_region(store, put, header):
    store.region = "none"  # every request is refused
    store.region_header = header
    store.refusal = (400, "BadRequest")
    with pytest.raises(Failed, match=r"name cannot be looked up: .*400 Bad Request"):
        put(bucket_in(store), b"one")
