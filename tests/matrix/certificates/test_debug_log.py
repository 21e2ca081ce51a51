"""From deploy to destroy with auth on, the debug log names every request, and has no key, password or token."""

import re

import pytest

from tests.cluster import declared_clients as clients
from tests.cluster import drive, secrets
from tests.reporting import SUMMARY_LINE

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

TYPED_PASSWORD = "typed-by-the-operator"
RELOAD_PASSWORD = "inside-a-reload-command"
VALUE = "the-value-of-a-key"
TOKEN = re.compile(r"eyJ[\w-]{8,}")
"""The beginning of every JSON web token."""
WORK_LINE = re.compile(r"^debug: \S+Z (?P<host>\S*) ?\| #\d+ end (?P<work>.*)", re.M)
"""The line that ends a request, such as `debug: TIME n1 | #7 end script status/run: exit 2`."""


class DebugRecorder:
    """Runs tasks with `--debug`, and collects the log and every secret that the store has ever had."""

    def __init__(self, lab):
        self.lab = lab
        self.keys = secrets.Keys.below()  # an empty set, to which each run adds
        self.lines = []

    def run(self, *words, code=0):
        done = drive.run(self.lab, *words, "--debug")
        assert done.code == code, done
        assert "debug: " not in done.out
        self.keys |= secrets.Keys.below(secrets.stores(self.lab))
        self.lines += [line for line in done.err.splitlines() if line.startswith("debug: ")]
        assert not TOKEN.search(done.err)
        return done


@pytest.mark.timeout(600)
def test_debug_log_from_deploy_to_destroy_has_no_secret(lab_factory, tmp_path, record_property):
    lab = lab_factory(nodes=2)
    n1 = lab.node("n1")
    consent = ("--confirm", lab.name)
    recorder = DebugRecorder(lab)
    drive.list_only_nodes(lab, "n1")
    drive.edit(lab, settings="{client-cert-auth: false}")  # so that our own tasks use a password too
    web = {"kind": "gateway", "hosts": ["n1"], "prefix": "/app/", "reload": f"true {RELOAD_PASSWORD}"}
    clients.declare(lab, auth=True, web=web)

    recorder.run("deploy", *consent)
    passwords = [clients.read(lab, n1, "web", "password")]
    recorder.run("etcdctl", "-c", f"--user web:{passwords[0]} put /app/a {VALUE}")
    assert VALUE in recorder.run("etcdctl", "-c", "get /app/a").out
    recorder.run("etcdctl", "-c", f"user add theirs:{TYPED_PASSWORD}")
    # The task passes on etcdctl's own exit code.
    denied = recorder.run("etcdctl", "-c", f"--user web:{TYPED_PASSWORD} get /app/a", code=2)
    assert "authentication failed" in denied.err
    recorder.run("certs.issue", "--name", "app", "--out", str(tmp_path / "app"))
    recorder.run("backup")
    recorder.run("rotate-certs", "--passwords", *consent)
    passwords.append(clients.read(lab, n1, "web", "password"))
    recorder.run("rotate-certs", "--ca", *consent, "--allow", "locks-out")  # of `app`
    drive.list_only_nodes(lab, "n1", "n2")
    recorder.run("add-node", *consent)
    recorder.run("restore", "--from", "latest", *consent)
    recorder.run("status")
    recorder.run("logs")
    recorder.run("destroy", *consent)

    log = "\n".join(recorder.lines)
    (tmp_path / "debug.log").write_text(log)
    keys = recorder.keys | secrets.Keys.below(tmp_path / "app")
    # Search for these three words too, as if they were keys.
    keys |= secrets.Keys.of(
        frozenset(word.encode() for word in (TYPED_PASSWORD, RELOAD_PASSWORD, VALUE)), frozenset()
    )
    record_property(
        SUMMARY_LINE, f"debug log: {len(recorder.lines)} lines, searched for {len(keys.secrets)} secrets"
    )

    assert not keys.shown_in(log.encode())
    assert len(set(passwords)) == 2  # the rotation has changed the password
    # The same search must find each password once it is added to the log.
    assert all(keys.shown_in(f"{log} {password}".encode()) for password in passwords), "the search is blind"

    assert_names_all_work(log)


def assert_names_all_work(log):
    """Assert that the log shows requests to both nodes, of every kind, and none without a name."""
    work = WORK_LINE.findall(log)
    hosts = {host for host, text in work if text.startswith(("script", "gRPC", "POST", "TLS"))}
    assert hosts - {"laptop"} == {"n1", "n2"}
    assert "unnamed" not in log
    for expected in (
        "login as ",
        "script status/run: exit 2",
        "clients/reload: exit 0",
        "restore/prepare: exit 0",
        "TLS handshake: TLSv1.3",
        "gRPC Auth/Authenticate: ok",
        "gRPC Auth/UserAdd: ok",
    ):
        assert any(expected in text for _, text in work), expected
