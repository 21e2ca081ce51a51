"""`status` shows what systemd and etcd have said, names no other cause, and prints no secret.

The fixture `cluster` is an etcd that was installed by hand on n1 to n3. A setup is one member's settings, unit options and
files, and `cluster.working` has a correct one for each node. The style says where the settings are kept: "flags",
"variables" or "file". `screen` returns what `status` shows in a terminal. `hunter2` and `t0ken-of-ours` are the secrets.
"""

import re
import ssl
from dataclasses import replace
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    PrivateFormat,
    load_pem_private_key,
)

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.plan.journal_entries import journal_path
from tests.cluster import adopting, attached, drive, follow_advice
from tests.lab.fixture_types import NEWEST
from tests.matrix.mistakes import oracle
from tests.matrix.mistakes.hand_made import plant
from tests.matrix.mistakes.screens import HEIGHT, height, screen
from tests.matrix.mistakes.setups import CA, DATA, PKI, USER
from tests.matrix.mistakes.styles import CONFIG, PROGRAM, UNIT, VARIABLES
from tests.waiting import until

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(900)]

OLDEST = "3.4.23"
SYSTEM_BUNDLE = Path("/etc/ssl/certs/ca-certificates.crt")
# For each set of wrong lines in n3's unit, the words that `status` must show.
ON_ONE_MEMBER = {
    ("ProtectSystem=strict",): (
        "n3: systemd makes the data directory read-only for etcd",
        f"open {DATA}/.touch: read-only file system",
        f"ProtectSystem=strict ({UNIT}:",
        "not on n1, n2",
        f"add ReadWritePaths={DATA}",
        f"changed {UNIT}, since its last good start",
    ),
    ("PrivateNetwork=yes",): ("n3: systemd hides the host's network", "remove PrivateNetwork from"),
    ("Type=forking",): ("n3: with Type=forking", f"set Type=notify in {UNIT}:"),
    ("Type=forking", "TimeoutStartSec=2"): ("n3: with Type=forking",),
    ("EnvironmentFile=", "EnvironmentFile=/etc/etcd/gone"): (
        "Failed to load environment files",
        "/etc/etcd/gone",
    ),
    ("User=nobody-here",): ("n3: systemd cannot run etcd", "Failed to determine user", "correct User in"),
    ("[Unit]", "ConditionPathExists=/gone"): (
        "n3: systemd cannot run etcd",
        "correct ConditionPathExists in",
    ),
    ("LimitAS=3G",): ("undo the difference in LimitAS in",),
    ("RestrictAddressFamilies=AF_UNIX",): ("undo the difference in RestrictAddressFamilies in",),
    ("[Unit]", "Requires=failing.service", "After=failing.service"): (
        "Dependency failed",
        "correct Requires in",
    ),
    ("ExecStartPre=/bin/false --password hunter2",): ("n3: systemd cannot run etcd", "ExecStartPre=…"),
}


# Assert that `status` reports one trouble, fits on one screen, and has all these words, wherever its lines wrap.
def assert_one_block(cluster, *words):
    text = screen(cluster.lab)
    print(text)
    assert text.count("→") == 1, text  # each block of `status` begins with an arrow
    assert height(text) <= HEIGHT, text
    assert [word for word in words if word not in " ".join(text.split())] == [], text
    assert "hunter2" not in text
    assert not re.search("mend what|correct ETCD_|gs 0x|for lack of memory", text), text


def await_logged(node, text):
    until(lambda: text in execute(node, "journalctl -q -u etcd -o cat"), text, pause=0.5)


def test_each_mistake_in_a_unit_is_shown_as_one_block_despite_earlier_ones(cluster):
    cluster.create_working(NEWEST, "variables")
    adopting.attach(cluster.lab)
    failing = "[Service]\\nType=oneshot\\nExecStart=/bin/false\\n"
    execute(cluster.lab.node("n3"), f"printf '{failing}' >/run/systemd/system/failing.service")
    for options, words in ON_ONE_MEMBER.items():
        cluster.restart({"n3": cluster.working["n3"].with_options(*options)})
        if "TimeoutStartSec=2" in options:  # this start fails only by its timeout
            await_logged(cluster.lab.node("n3"), "restart counter is at 2")
        oracle.await_settled(cluster)
        assert_one_block(cluster, *words)


@pytest.mark.parametrize("option", ["Type=forking", "User=nobody-here", "ExecStart=/bin/true"])
def test_the_advised_command_ends_well_once_the_unit_is_corrected(cluster, option):
    cluster.create_working(NEWEST, "variables")
    adopting.attach(cluster.lab)
    cluster.restart({"n3": cluster.working["n3"].with_options(option)})
    oracle.await_settled(cluster)
    command = follow_advice.next_command(attached.status(cluster.lab)["advice"], cluster.lab)
    cluster.edit({"n3": cluster.working["n3"]})
    if command.words[0] == "sudo":
        execute(cluster.lab.node(command.host), command.text)
        cluster.await_working()
    else:
        drive.must(cluster.lab, *command.words, "-y")
    assert attached.status(cluster.lab)["advice"] == []


def test_a_member_whose_settings_we_cannot_read_is_not_started(cluster):
    """Our parser rejects the tab, so it cannot see the setting that forbids a start."""
    cluster.create_working(NEWEST, "file")
    adopting.attach(cluster.lab)
    n3 = cluster.lab.node("n3")
    execute(n3, f"systemctl stop etcd; printf 'force-new-cluster:\\ttrue\\n' >>{CONFIG}")
    assert_one_block(cluster, "n3 must not be started", CONFIG)
    assert drive.run(cluster.lab, "start", "-y").code != 0
    assert execute(n3, "systemctl is-active etcd; :").strip() == "inactive"


def test_an_etcd_outside_its_unit_is_named(cluster):
    cluster.create_working(NEWEST, "variables")
    adopting.attach(cluster.lab)
    n3 = cluster.lab.node("n3")
    execute(n3, "systemctl stop etcd")
    # Start etcd by hand, with the same settings. `plant` runs a command in a unit of its own, planted.service.
    plant(n3, "runuser", "-u", USER, "--", "sh", "-c", f"set -a; . {VARIABLES}; {PROGRAM}; :")
    cluster.await_working()
    execute(n3, "systemctl start --no-block etcd")
    await_logged(n3, "address already in use")
    assert_one_block(cluster, "an etcd that etcd.service has not started", "planted.service")


def test_a_unit_without_settings_is_found(cluster):
    # Every member gets this setup, which fails before etcd runs. systemd logs that as CHDIR.
    bare = replace(cluster.working["n1"], settings={}).with_options("WorkingDirectory=/gone")
    cluster.create(OLDEST, "flags", dict.fromkeys(cluster.working, bare))
    await_logged(cluster.lab.node("n3"), "CHDIR")
    adopting.attach(cluster.lab)
    text = " ".join(screen(cluster.lab).split())
    assert text.count(f"WorkingDirectory=/gone ({UNIT}:") == 1, text
    assert "`recover" not in text
    assert "`restore" not in text


@pytest.mark.parametrize("version", [OLDEST, NEWEST])
def test_a_failed_discovery_needs_no_recovery_and_shows_no_secret(cluster, version):
    # None removes a setting. Nothing listens at the discovery URL, whose path is its secret token.
    discovery = {"initial-cluster": None, "discovery": f"http://{cluster.client.address}:2999/t0ken-of-ours"}
    options = ("Environment=ETCD_ROOT_PASSWORD=hunter2", "TimeoutStartSec=4")
    changed = {
        name: setup.with_settings(discovery).with_options(*options) for name, setup in cluster.working.items()
    }
    cluster.create(version, "variables", changed)
    for node in cluster.lab.nodes:
        await_logged(node, "restart counter is at 1")
    adopting.attach(cluster.lab)
    text = screen(cluster.lab)
    print(text)
    assert f"{cluster.client.address}:2999" in text
    assert "`recover" not in text
    assert "`restore" not in text
    tasks = (
        ["status", "-o", "json"],
        ["logs", "--lines", "300"],
        ["logs", "-o", "json"],
        ["check"],
        ["start", "-y"],
    )
    runs = [drive.run(cluster.lab, *words) for words in tasks]
    _, logs, *_ = runs
    assert "ETCD_ROOT_PASSWORD=…" in logs.out
    all_output = "".join([text, *map(str, runs), journal_path(cluster.lab.inventory).read_text()])
    leaks = re.findall(".{0,200}(?:hunter2|t0ken-of-ours)", all_output)
    assert not leaks, "\n".join(leaks[:9])


def test_encrypted_key_and_system_ca_bundle_cause_no_prompt_or_warning(cluster):
    """`drive` fails on a prompt or a warning of a library."""
    cluster.create_working(NEWEST, "flags")
    adopting.attach(cluster.lab)
    setup = cluster.working["n3"]
    key = f"{PKI}/server-key.pem"
    encrypted_key = replace(setup.files[key], content=encrypt_key(setup.files[key].content))
    bundle = replace(setup.files[CA], content=setup.files[CA].content + cas_with_serial_zero())
    cluster.restart({"n3": setup.with_files({key: encrypted_key, CA: bundle})})
    assert oracle.await_settled(cluster).broken
    assert f"{key} (--key-file in {UNIT}) holds no key" in " ".join(screen(cluster.lab).split())


def test_a_leader_that_cannot_be_dialled_serves_reads_but_renews_no_lease(cluster):
    """This is why `status` calls such a cluster degraded, although every member answers."""
    cluster.create_working(NEWEST, "flags")
    assert not oracle.with_leases(cluster, oracle.ask(cluster)).broken
    cluster.create_working(NEWEST, "flags", {"n1": replace(cluster.working["n1"], closed={"2380": "REJECT"})})
    adopting.attach(cluster.lab)
    truth = oracle.with_leases(cluster, oracle.ask(cluster))
    assert truth.unusable == dict.fromkeys(("n2", "n3"), "renews no lease while n1 leads")
    assert "one more failure can stop the cluster" in screen(cluster.lab)


def cas_with_serial_zero():
    """Return the CAs of Debian's bundle that our library warns of."""
    blocks = re.findall("-----BEGIN.*?END CERTIFICATE-----\n", SYSTEM_BUNDLE.read_text(), re.S)
    # These bytes are the DER of "version 3", followed by the serial number 0.
    matching = [
        pem for pem in blocks if bytes.fromhex("a003020102020100") in ssl.PEM_cert_to_DER_cert(pem)[:20]
    ]
    assert matching
    return "".join(matching).encode()


def encrypt_key(pem):
    key = load_pem_private_key(pem, None)
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, BestAvailableEncryption(b"unknown to etcd"))
