"""Each kind of installation is adopted under traffic, and is then a cluster like any other.

`installed_cluster` sets up etcd as another tool would, and writes the key `precious` with the value `kept`.
`adopting.managers` says whose unit runs etcd on each node: "ours", or "theirs" for that of the old installation.
"""

import pytest

from etcdctl_remote.features.lab import releases
from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, clients, drive, installers, invariants
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.reporting import SUMMARY_LINE

pytestmark = pytest.mark.cluster

NEXT_VERSION = {"3.4.23": "3.5.37", "3.5.37": "3.6.18", "3.6.18": "3.7.5"}
# For each installer, the values that the notes of `adopt` must tell of.
NOTES = {
    "ansible-role": ("`enable-v2`", "/etc/etcd/ca-etcd-key.pem"),
    "etcdadm": ("/etc/etcd/pki/ca.key", "`user: etcd`"),
    "debian": ("sudo rm /var/lib/dpkg/info/etcd-server.p*",),
    "how-to": ("`pki.peer_ca: separate`",),
    "kubespray": ("backup-etcd.timer", "more.conf"),
    "percona": ("`tls.peers: on`", "`tls.clients: both`"),
}


def ca_keys(lab):
    return list((lab.state / "certs").glob("*/ca/*/*.key"))


def command_line(node):
    """Return the arguments of the running etcd."""
    return execute(node, r"tr '\0' '\n' </proc/$(pgrep -x etcd)/cmdline").split()


@pytest.mark.alone
@pytest.mark.timeout(900)
@pytest.mark.parametrize("name", INSTALLERS)
def test_an_installation_is_adopted_and_every_task_works(
    lab_factory, release, tmp_path, record_property, name
):
    installer = INSTALLERS[name]
    release(NEXT_VERSION[installer.version])  # skips the test if that release is not available
    lab = lab_factory(installer.nodes, version=installer.version)
    with installed_cluster(lab, installer, tmp_path):
        members = adopting.member_list(lab, installer)

        # A dry run changes nothing.
        with drive.assert_untouched(lab, but="/var/lib/etcd/"):
            adopting.write_inventory(lab)
            stages = drive.document(lab, "adopt", "-n")["stages"]
        assert {step["host"] for stage in stages for step in stage["steps"]} >= {
            node.name for node in lab.nodes
        }
        assert not (lab.state / "certs").exists()

        # The adoption disturbs no client, and keeps the members and their settings.
        with adopting.traffic(lab, installer, tmp_path) as writes:
            adopted = drive.must(lab, "adopt", "-y")
        record_property(SUMMARY_LINE, f"adopt {name}: {clients.summary(writes)}")
        assert max(client.longest_gap for client in writes.values()) < 2 * adopting.ELECTION_TIMEOUT
        for note in NOTES[name]:
            assert note in adopted.err
        assert adopting.managers(lab, installer) == ["ours"] * installer.nodes
        assert adopting.member_list(lab, installer) == members
        assert_old_settings(lab, installer)
        drive.assert_converged(lab)
        assert drive.document(lab, "adopt", "-y")["stages"] == []

        finish_adoption(lab, installer)
        assert_every_task_works(lab, installer)


def assert_old_settings(lab, installer):
    """Assert that user, listeners and settings are the old ones, and that none of our defaults was added."""
    node = lab.nodes[0]
    split_flags = (flag.removeprefix("--").partition("=") for flag in command_line(node))
    flags = {name: value for name, _, value in split_flags}
    assert execute(node, "ps -o user= -C etcd").strip() == installer.user
    old_urls = installer.clients.format(scheme=installer.scheme, address=node.address)
    assert {*flags["listen-client-urls"].split(",")} == {*old_urls.split(",")}
    for setting in (
        "auto-compaction-retention",
        "enable-v2",
        "listen-metrics-urls",
        "pre-vote",
        "feature-gates",
    ):
        assert flags.get(setting) == installer.settings.get(setting)
    # If the cluster had TLS, our store has no CA key: the old one was not imported, and no new CA was made.
    assert ca_keys(lab) == [] or not installer.ca


def finish_adoption(lab, installer):
    """Finish the adoption, after which it cannot be undone.

    Our record of it is deleted, and so are the old settings unless a package owns them. The old certificates and etcdctl
    still work.
    """
    drive.must(lab, "adopt", "--finish", "-y")
    remaining = execute(
        lab.nodes[0], 'ls -d "$@" 2>/dev/null; :', installer.config, "/var/lib/etcdctl-remote/adoption"
    )
    assert remaining.split() == ([installer.config] if installer.style == "package" else [])
    assert installers.etcdctl(lab.nodes[0], installer, "get", "precious").split() == ["precious", "kept"]
    assert drive.run(lab, "adopt", "--undo", "-y").code == exit_codes.REFUSED


def assert_every_task_works(lab, installer):
    assert drive.document(lab, "status")["state"] == "healthy"
    for words in (("health",), ("check",), ("certs",), ("backup",), ("restart", "-y")):
        drive.must(lab, *words)
    drive.must(lab, "replace-node", "--name", "n2", "--confirm", lab.name)
    drive.must(lab, "restore", "--from", "latest", "--confirm", lab.name, *adopting.allow_v2_loss(installer))
    drive.must(lab, "rotate-certs", "--ca", "--confirm", lab.name, *adopting.allow_unknown_clients(installer))
    adopting.edit(lab, release={"archive": releases.pattern()})
    drive.must(lab, "upgrade", "--to", NEXT_VERSION[installer.version], "--confirm", lab.name)
    assert set(invariants.running_releases(lab).values()) == {NEXT_VERSION[installer.version]}
    assert {drive.get(node, "precious") for node in lab.nodes} == {"kept"}
    drive.assert_converged(lab)


def test_next_steps_lead_to_our_own_user_and_two_cas(lab3, tmp_path):
    """With the imported key, certificates can be issued at once; the old clients write until the old CA is dropped."""
    installer = INSTALLERS["etcdadm"]
    with installed_cluster(lab3, installer, tmp_path):
        inventory, _ = adopting.write_inventory(lab3)
        assert inventory["pki"] == {"peer_ca": "same", "key": "rsa-2048", "names": ["etcd.example.org"]}
        assert "adopt --import CERT,KEY" in drive.must(lab3, "adopt", "-y").err

        # Import the old CA's key.
        importing = ("adopt", "-y", "--import", f"{tmp_path}/ca.crt,{tmp_path}/ca.key")
        drive.must(lab3, *importing, "-n")
        assert not ca_keys(lab3)
        assert drive.document(lab3, *importing)["stages"] == []
        assert ca_keys(lab3)
        drive.assert_converged(lab3)

        # Renew the certificates, and change etcd's user.
        with adopting.traffic(lab3, installer, tmp_path, wait=1.0):
            drive.must(lab3, "rotate-certs", "--force", "-y")
            adopting.edit(lab3, user="etcd")
            drive.deploy(lab3)
        for node in lab3.nodes:
            # etcd runs as the user etcd, and `find` sees no file of another owner.
            assert execute(node, "ps -o user= -C etcd; find /var/lib/etcd ! -user etcd").split() == ["etcd"]
            assert "etcd.example.org" in str(drive.served_certificate(node, port=2379).extensions)
        drive.ends(lab3, exit_codes.REFUSED, "adopt", "--undo", "-y", codes="not-adoptable")

        # Give the peers a CA of their own.
        adopting.edit(lab3, pki={**inventory["pki"], "peer_ca": "separate"})
        assert "rotate-certs --ca" in drive.ends(lab3, exit_codes.REFUSED, "deploy", "-y").commands
        # The store does not know the old clients, so the task stops before it would lock them out.
        assert "--allow locks-out" in drive.ends(lab3, exit_codes.REFUSED, "rotate-certs", "--ca", "-y").err
        assert installers.etcdctl(lab3.nodes[0], installer, "get", "precious").split() == ["precious", "kept"]
        drive.must(lab3, "rotate-certs", "--ca", "--confirm", lab3.name, "--allow", "locks-out")
        issuers = {
            drive.served_certificate(lab3.nodes[0], port).issuer.rfc4514_string() for port in (2379, 2380)
        }
        # Two CAs, and both are new.
        assert len(issuers) == 2
        assert "CN=old CA" not in issuers
        drive.assert_converged(lab3)
