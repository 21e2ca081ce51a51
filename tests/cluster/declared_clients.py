"""Declare clients in a lab's inventory, and use the files that they get."""

import json

from etcdctl_remote.features.lab.hosts import execute

from . import drive

# etcdctl plays the application, and takes all its settings from the delivered files.
_AS_CLIENT = """set -a; . "$1/etcdctl.env"; [ ! -f "$1/password" ] || ETCDCTL_USER=$(cat "$1/username"):$(cat "$1/password")
shift; exec /usr/local/bin/etcdctl --command-timeout=20s --dial-timeout=20s "$@" 2>&1"""


def declare(lab, auth=None, **clients):
    drive.edit(lab, auth=json.dumps(auth), clients=json.dumps(clients))


def directory(lab, client):
    return f"/etc/etcd-clients/{lab.name}/{client}/current"


def read(lab, node, client, name):
    return execute(node, 'cat "$1"', f"{directory(lab, client)}/{name}").strip()


def ask(lab, node, client, *words):
    """Return etcdctl's answer, or its last line if it fails."""
    return execute(node, f"({_AS_CLIENT}) | tail -n 1", directory(lab, client), *words).strip()


def users(node):
    return execute(node, "etcdctl.sh user list").split()


def auth_state(node):
    """Return whether auth is on, and its revision, which every change raises."""
    status = json.loads(execute(node, "etcdctl.sh auth status -w json"))
    return status.get("enabled", False), status.get("authRevision", 0)


def run_with_canary(lab, *words):
    """Run a task whose test writes must all be acknowledged and read back."""
    done = drive.ends(lab, 0, *words)
    canary = done.json()["canary"]
    assert canary["acknowledged"] > 0, done
    assert canary["lost"] == 0, done
    return done


def enable_by_hand(lab, *with_users):
    """Turn auth on as the manual of etcd does. Root's password is `secret`."""
    lines = ["user add root:secret", "user grant-role root root"]
    for node in with_users:
        lines += [f"user add etcdctl-{node.name} --no-password", f"user grant-role etcdctl-{node.name} root"]
    for words in (*lines, "auth enable"):
        execute(lab.nodes[0], f"etcdctl.sh {words}")
