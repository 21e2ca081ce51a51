"""Credentials in URLs are removed from everything that is shown or logged."""

import io
import json
import re
import time
from pathlib import Path

import pytest

from etcdctl_remote.console.terminal.output import Output
from etcdctl_remote.desired.inventory.reader import load
from etcdctl_remote.errors import UsageError
from etcdctl_remote.plan.events import StepFailed
from etcdctl_remote.plan.journal import Journal
from etcdctl_remote.values.secret import redact
from tests import exit_codes

PLAIN = (
    "https://10.0.0.1:2379,https://[fd00::1]:2379",
    "n1=https://10.0.0.1:2380 and ops@n2",
    "sftp://backup@nas.example/srv",
    "expected https://user:password@host/path",  # the example in our hints
    "s3://bucket/etcd?endpoint=https://minio.example:9000&region=eu-1",
)


@pytest.mark.parametrize("text", PLAIN)
def test_an_address_without_a_login_stays(text: str) -> None:
    assert redact(text) == text


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("https://me:s3cret@mirror/etcd failed", "https://…@mirror/etcd failed"),
        ("https://s3cret@github.example/x", "https://…@github.example/x"),
        ("http://me:s3/cret@proxy:3128", "http://…@proxy:3128"),
        ("sftp://me:s3cret@nas/x", "sftp://…@nas/x"),
        ("https://store/x?sv=1&sig=s3cret%3D&z=2", "https://store/x?sv=1&sig=…&z=2"),
        ("Environment=HTTPS_PROXY=http://me:s3cret@proxy", "Environment=HTTPS_PROXY=http://…@proxy"),
    ],
)
def test_a_login_is_shown_nowhere(text: str, expected: str, tmp_path: Path) -> None:
    out = io.StringIO()
    err = io.StringIO()
    for form in ("text", "json"):
        output = Output(form, stdout=out, stderr=err)  # type: ignore[arg-type]
        output.note(text)
        output.result(text, {"seen": [text]})

    journal = Journal(tmp_path / "journal")
    journal.start("restore", "demo", {"from": text, "all": [text]})
    journal(StepFailed("n1", text, text))  # calling a journal records an event
    journal.end(exit_codes.FAILED, text)

    written = (tmp_path / "journal").read_text("utf-8")
    assert json.loads(written.splitlines()[-1])["message"] == expected
    for shown in (out.getvalue(), err.getvalue(), written):
        # Only the password's end is searched for, because some cases split it with a slash.
        assert "cret" not in shown
    # The first line is the result as text, and the JSON follows it.
    assert json.loads(out.getvalue().partition("\n")[2]) == {"seen": [expected]}


@pytest.mark.parametrize(
    "line",
    [
        'release: {url: "https://me:s3 cret@mirror/x"}',
        'release: {url: "https://me:s3/cret@mirror/x"}',
        'release: {url: "ftp://me:s3cret@mirror/x"}',
        'release: "https://me:s3cret@mirror/x"',
        "https://me:s3cret@mirror: 1",
        'ssh: {jump: "ops:s3cret@bastion"}',
        'ssh: {user: "ops:s3cret"}',
        'backup: {to: "sftp://me:s3/cret@nas/x"}',
        'backup: {to: "s3://b/x?endpoint=https://me:s3cret@minio:9000"}',
        'backup: {identity: 7, to: "s3://me:s3cret@b/x"}',
    ],
)
def test_inventory_error_does_not_quote_a_password(line: str, tmp_path: Path) -> None:
    path = tmp_path / "inventory.yaml"
    path.write_text(f'cluster: demo\nversion: "3.6.18"\nnodes: {{n1: 10.0.0.11}}\n{line}\n')
    with pytest.raises(UsageError) as caught:
        load(path)
    assert "cret" not in str(caught.value)


@pytest.mark.parametrize(
    "line",
    [
        'release: {url: "http://me:s3cret@mirror", sha256: {etcd-v3.6.18-linux-amd64.tar.gz: "%s"}}'
        % ("0" * 64),
        "service: {Environment: ['HTTPS_PROXY=http://me:s3cret@proxy']}",
    ],
)
def test_a_login_that_others_can_read_is_a_warning(line: str, tmp_path: Path) -> None:
    path = tmp_path / "inventory.yaml"
    path.write_text(f'cluster: demo\nversion: "3.6.18"\nnodes: {{n1: 10.0.0.11}}\n{line}\n')
    (warning,) = load(path).warnings
    assert re.search("can read (a|the) login", warning)


@pytest.mark.parametrize(
    "text",
    ["https:/joe:HUSH@mirror.corp/x", "/home/me/https:/joe:HUSH@mirror.corp", "proxy http:/joe:HUSH@p:3128"],
)
def test_password_is_redacted_in_a_url_with_a_missing_slash(text):
    assert "HUSH" not in redact(text)


def test_redacting_a_megabyte_takes_under_five_seconds():
    text = "ssh://git@host said https://a:b\n" * 30_000
    began = time.process_time()
    assert "git@host" in redact(text)
    assert time.process_time() - began < 5
