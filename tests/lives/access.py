"""Use a client's credentials from this computer, with etcd's own etcdctl."""

import subprocess
import tempfile
from pathlib import Path

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import declared_clients

HOST = "n4"
"""The host of all clients. In some lives it is also a node."""
REFUSALS = ("permission denied", "authentication failed", "authentication handshake failed", "tls: ")
CLOSED = ("connection reset by peer", "broken pipe", "server preface", "connection closed")
"""The only errors that a client gets if its certificate is on the revocation list."""
_FILES = 'cd "$1" && for file in *; do printf "%s\\0" "$file"; cat "$file"; printf "\\0"; done'


def client(life, **keys):
    """Return an entry for `clients` in the inventory."""
    return {"hosts": {"apps": life.here.node(HOST).address}, "reload": "true", **keys}


def usual_clients(life):
    """Return the two usual clients. With auth, one logs in with a certificate and the other with a password."""
    reader = client(life, kind="gateway", prefix="/service/", access="read")
    return {"app": client(life, prefix="/app/"), "reader": reader}


def copy_delivered_files(life, name):
    """Copy the files that a client has now into a new folder."""
    folder = Path(tempfile.mkdtemp(prefix=f"{name}-", dir=life.place))
    fields = execute(life.here.node(HOST), _FILES, declared_clients.directory(life.here, name)).split("\0")
    for file, text in zip(fields[:-1:2], fields[1::2], strict=True):
        (folder / file).write_text(text)
    return folder


def endpoints(life):
    """Return the voters' client URLs in etcd's member list."""
    # A row ends with the client URL, and whether the member is a learner.
    rows = [line.split(", ") for line in execute(life.member(0), "etcdctl.sh member list").splitlines()]
    return sorted(url for *_, url, is_learner in rows if is_learner == "false")


def may(life, folder, urls, *words, patience=20):
    """Whether any of these members lets the client do this. Any error other than a refusal fails the test."""
    flags = [f"--endpoints={','.join(urls)}", f"--command-timeout={patience}s", f"--dial-timeout={patience}s"]
    if urls[0].startswith("https:"):
        flags += [f"--cacert={folder}/ca.crt", f"--cert={folder}/client.crt", f"--key={folder}/client.key"]
    if (folder / "password").exists():
        flags.append(f"--user={(folder / 'username').read_text()}:{(folder / 'password').read_text()}")
    done = subprocess.run([life.etcdctl, *flags, *words], capture_output=True, text=True, timeout=60)
    life.log(f"{folder.name}$ etcdctl {' '.join(words)}: {done.stderr[-400:] if done.returncode else 'ok'}")
    assert not done.returncode or any(text in done.stderr for text in REFUSALS + CLOSED), done.stderr
    return not done.returncode
