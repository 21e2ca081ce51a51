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
from tests.cluster.follow_advice import advice_with
from tests.lab.fixture_types import NEWEST
from tests.matrix.mistakes import oracle
from tests.matrix.mistakes.hand_made import await_logged, plant
from tests.matrix.mistakes.screens import HEIGHT, height, screen
from tests.matrix.mistakes.setups import CA, DATA, PKI, USER
from tests.matrix.mistakes.styles import CONFIG, PROGRAM, UNIT, VARIABLES

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(900)]

OLDEST = "3.4.23"
SYSTEM_BUNDLE = Path("/etc/ssl/certs/ca-certificates.crt")
# For each set of wrong lines in n3's unit: what the fix must name, and the values that `status` must show.
ON_ONE_MEMBER = {
    ("ProtectSystem=strict",): (f"ReadWritePaths={DATA}", "ProtectSystem=strict", f"{DATA}/.touch", f"{UNIT}:"),
    ("PrivateNetwork=yes",): ("PrivateNetwork",),
    ("Type=forking",): ("Type=notify", "Type=forking", f"{UNIT}:"),
    ("Type=forking", "TimeoutStartSec=2"): ("Type=notify", "Type=forking"),
    ("EnvironmentFile=", "EnvironmentFile=/etc/etcd/gone"): ("EnvironmentFile", "/etc/etcd/gone", "Failed to load"),
    ("User=nobody-here",): ("User", "Failed to determine user"),  # systemd's words, as in the line above
    ("[Unit]", "ConditionPathExists=/gone"): ("ConditionPathExists",),
    ("LimitAS=3G",): ("LimitAS",),
    ("RestrictAddressFamilies=AF_UNIX",): ("RestrictAddressFamilies",),
    ("[Unit]", "Requires=failing.service", "After=failing.service"): ("Requires", "Dependency failed"),
    ("ExecStartPre=/bin/false --password hunter2",): ("ExecStartPre", "ExecStartPre=…"),
}  # fmt: skip


def only_finding(cluster, *values):
    """Assert that `status` fits on one screen and shows all these values. Return its only finding, which is about n3."""
    text = screen(cluster.lab)
    assert height(text) <= HEIGHT, text
    assert [value for value in values if value not in " ".join(text.split())] == [], text
    assert "hunter2" not in text
    assert "gs 0x" not in text  # a line of Go's dump of the registers
    (finding,) = attached.status(cluster.lab)["findings"]
    assert finding["nodes"] == ["n3"], finding
    return finding


def test_each_mistake_in_a_unit_is_shown_as_one_block_despite_earlier_ones(cluster):
    cluster.create_attached()
    failing = "[Service]\\nType=oneshot\\nExecStart=/bin/false\\n"
    execute(cluster.lab.node("n3"), f"printf '{failing}' >/run/systemd/system/failing.service")
    for options, (culprit, *values) in ON_ONE_MEMBER.items():
        cluster.restart({"n3": cluster.working["n3"].with_options(*options)})
        if "TimeoutStartSec=2" in options:  # this start fails only by its timeout
            await_logged(cluster.lab.node("n3"), "restart counter is at 2")
        oracle.await_settled(cluster)
        (fix,) = only_finding(cluster, *values)["fixes"]
        assert culprit in fix
        assert not re.search("ETCD_|dmesg", fix)


@pytest.mark.parametrize("option", ["Type=forking", "User=nobody-here", "ExecStart=/bin/true"])
def test_the_advised_command_ends_well_once_the_unit_is_corrected(cluster, option):
    cluster.create_attached()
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
    cluster.create_attached(style="file")
    n3 = cluster.lab.node("n3")
    execute(n3, f"systemctl stop etcd; printf 'force-new-cluster:\\ttrue\\n' >>{CONFIG}")
    assert only_finding(cluster, CONFIG)["code"] == "needs-repair"
    assert drive.run(cluster.lab, "start", "-y").code != 0
    assert execute(n3, "systemctl is-active etcd; :").strip() == "inactive"


def test_an_etcd_outside_its_unit_is_named(cluster):
    cluster.create_attached()
    n3 = cluster.lab.node("n3")
    execute(n3, "systemctl stop etcd")
    # Start etcd by hand, with the same settings. `plant` runs a command in a unit of its own, planted.service.
    plant(n3, "runuser", "-u", USER, "--", "sh", "-c", f"set -a; . {VARIABLES}; {PROGRAM}; :")
    cluster.await_working()
    execute(n3, "systemctl start --no-block etcd")
    await_logged(n3, "address already in use")  # etcd's words
    assert only_finding(cluster, "planted.service")["code"] == "needs-repair"


def test_a_unit_without_settings_is_found(cluster):
    # Every member gets this setup, which fails before etcd runs. systemd logs that as CHDIR.
    bare = replace(cluster.working["n1"], settings={}).with_options("WorkingDirectory=/gone")
    cluster.create(OLDEST, "flags", dict.fromkeys(cluster.working, bare))
    await_logged(cluster.lab.node("n3"), "CHDIR")
    adopting.attach(cluster.lab)
    findings = attached.status(cluster.lab)["findings"]
    assert sum("WorkingDirectory=/gone" in str(finding["evidence"]) for finding in findings) == 1, findings
    assert not re.search("`(recover|restore)", str(findings))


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
    cluster.create_attached(style="flags")
    setup = cluster.working["n3"]
    key = f"{PKI}/server-key.pem"
    encrypted_key = replace(setup.files[key], content=encrypt_key(setup.files[key].content))
    bundle = replace(setup.files[CA], content=setup.files[CA].content + cas_with_serial_zero())
    cluster.restart({"n3": setup.with_files({key: encrypted_key, CA: bundle})})
    assert oracle.await_settled(cluster).broken
    assert key in screen(cluster.lab)
    advice_with(attached.status(cluster.lab), "needs-repair", key, "--key-file", UNIT)


def test_a_leader_that_cannot_be_dialled_serves_reads_but_renews_no_lease(cluster):
    """This is why `status` calls such a cluster degraded, although every member answers."""
    cluster.create_working(NEWEST, "flags")
    assert not oracle.with_leases(cluster, oracle.ask(cluster)).broken
    cluster.create_attached(
        style="flags", changed={"n1": replace(cluster.working["n1"], closed={"2380": "REJECT"})}
    )
    truth = oracle.with_leases(cluster, oracle.ask(cluster))
    assert truth.unusable == dict.fromkeys(("n2", "n3"), "renews no lease while n1 leads")
    status = attached.status(cluster.lab)
    assert (status["state"], status["tolerates"]) == ("degraded", 0)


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
