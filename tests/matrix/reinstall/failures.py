"""First installations that have failed, and an operator who types what the program prints."""

import re
import shlex
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

import yaml

from etcdctl_remote.features.lab import releases
from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import attached, drive
from tests.cluster.follow_advice import next_command
from tests.matrix.mistakes import oracle
from tests.matrix.mistakes.setups import LOOPBACK

ROUNDS = 5
"""How often the operator asks `status` and does as told."""
# Matches a command and its hosts, as in "`sudo …` on n1, n2 and n3".
_FOR_HOSTS = re.compile(r"`(sudo [^`]+)` on (n\d(?:(?:, | and )n\d)*)")


@dataclass(frozen=True)
class Failure:
    version: str
    style: str
    wrong: Callable
    """Returns the wrong settings of one member, given its name and all working setups."""
    named: str
    """A pattern for the setting that `status` must name."""
    # Whether the members have stored the mistake in their data, so that correcting the setting is not enough.
    keeps_identity: bool = False


def _wrong_address(name, working):
    flags = ("initial-cluster", "initial-advertise-peer-urls")
    wrong = {flag: working[name].settings[flag] for flag in flags}
    for setup in working.values():
        wrong = {
            flag: urls.replace(f"{setup.host.address}:", f"{setup.host.unused}:")
            for flag, urls in wrong.items()
        }
    return wrong


FAILURES = {
    "same name": Failure("3.5.37", "variables", lambda *_: {"name": "etcd"}, named="ETCD_NAME"),
    "loopback": Failure(
        "3.6.18",
        "file",
        lambda *_: {"listen-peer-urls": f"https://{LOOPBACK}:2380"},
        named="listen-peer-urls",
    ),
    "existing": Failure(
        "3.4.23", "flags", lambda *_: {"initial-cluster-state": "existing"}, named="initial-cluster-state"
    ),
    "own tokens": Failure(
        "3.7.5",
        "variables",
        lambda name, _: {"initial-cluster-token": f"token-{name}"},
        named="ETCD_INITIAL_CLUSTER_TOKEN",
        keeps_identity=True,
    ),
    "wrong address": Failure("3.6.18", "flags", _wrong_address, named="initial-cluster", keeps_identity=True),
}


def install_wrongly(cluster, failure):
    """Create the failed installation. It has no start timeout, so that systemd's restarts do not meet the operator's."""
    no_timeout = {"TimeoutStartSec": "infinity"}
    cluster.working = {name: replace(setup, limits=no_timeout) for name, setup in cluster.working.items()}
    changed = {
        name: setup.with_settings(failure.wrong(name, cluster.working))
        for name, setup in cluster.working.items()
    }
    cluster.create(failure.version, failure.style, changed)
    assert oracle.await_settled(cluster).broken


def printed_command(done, task):
    """Return the words of the first command for this task that a run has printed."""
    text = " ".join(f"{done.out} {done.err}".split())
    match = re.search(rf"`({re.escape(task)}\b[^`]*)`", text)
    assert match, f"no `{task}` in: {done}"
    return shlex.split(match[1])


def run_printed(lab, words, *extra_words):
    """Run a printed command with its own inventory."""
    flag_index = words.index("-i") if "-i" in words else len(words)
    inventory = Path(words[flag_index + 1]) if "-i" in words else None
    done = drive.run(lab, *words[:flag_index], *words[flag_index + 2 :], *extra_words, inventory=inventory)
    print(f"$ {shlex.join(words)}\n{done}")  # shown if the test then fails
    return done


def start_again(lab, done):
    """Type the printed `init` and `deploy --replace`. The lab has no internet, so the inventory gets its archives."""
    init = printed_command(done, "init")
    assert run_printed(lab, init).code == 0
    inventory = Path(init[-1]) if "-i" in init else lab.inventory
    written = yaml.safe_load(inventory.read_text())
    inventory.write_text(yaml.safe_dump(written | {"release": {"archive": releases.pattern()}}))
    replacing = printed_command(done, "deploy --replace")
    unconfirmed = run_printed(lab, replacing, "-y")
    assert unconfirmed.code == exit_codes.USAGE, unconfirmed
    assert f"--confirm {lab.name}" in unconfirmed.err, unconfirmed
    assert run_printed(lab, replacing, "--confirm", lab.name).code == 0
    inventory.replace(lab.inventory)


def follow_status(lab):
    """Run every command for hosts that `status` prints, or else its first task, until the cluster is healthy."""
    for _ in range(ROUNDS):
        status = attached.status(lab)
        if status["state"] == "healthy":
            break
        on_hosts = _FOR_HOSTS.findall(" ".join(status["advice"]))
        for command, hosts in on_hosts:
            for name in re.findall(r"n\d", hosts):
                execute(lab.node(name), command)
        if not on_hosts:
            command = next_command(status["advice"], lab)
            assert command, status["advice"]
            attached.run_advised(lab, command.text)
    attached.await_healthy(lab)
