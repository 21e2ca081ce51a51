"""Popular configurations are adopted with no edit by hand, and given back as they were.

`installed_cluster` sets up etcd as another tool would, and writes the key `precious` with the value `kept`.
`adopting.files` is the set of the hosts' programs and configuration files, so `a ^ b` has those that differ.

*The log* is etcd's write-ahead log. An old unit keeps it in its `wal-dir`, and ours in `wal-dir/wal`. So the adoption makes
that name a link to the directory itself, and both units use one log.
"""

import re
from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, declared_clients, drive, installers
from tests.cluster.configurations import CONFIGURATIONS
from tests.cluster.installers import installed_cluster

pytestmark = pytest.mark.cluster

# For each configuration, values that one line of `adopt` must tell of. The others have the note on `Nice`.
NOTES = {
    "kubespray": ("experimental-initial-corrupt-check",),
    "hard-way": ("etcdutl",),
    "kubeasz": ("OOMScoreAdjust", "-999", "-900"),
    "opsnull": ("/data/k8s/etcd/wal/wal",),
    "kubekey": ("enable-v2",),
    "binary-kubernetes": ("debug", "auto-tls", "peer-auto-tls"),
    "autobase": ("Nice", "-20", "-10"),
}


@pytest.mark.parametrize("name", CONFIGURATIONS)
def test_a_configuration_is_adopted_and_given_back(lab_factory, tmp_path, name):
    installer = CONFIGURATIONS[name]
    lab = lab_factory(nodes=1, version=installer.version)
    (node,) = lab.nodes
    confirm = ("--confirm", lab.name)
    with installed_cluster(lab, installer, tmp_path):
        if name == "linode":  # `adopt` refuses this one until the printed `member update` has run
            refusal = adopting.inspect_hosts(lab).err
            execute(node, re.search("`(sudo [^`]+ member update [^`]+)`", refusal)[1])
        files_before = adopting.files(lab)
        members_before = adopting.member_list(lab, installer)

        adopting.write_inventory(lab)
        drive.assert_line(drive.must(lab, "adopt", *confirm), *NOTES.get(name, ("Nice", "-10")))
        if name == "githubixx":  # this one gives the directory to etcd's user
            assert execute(node, "stat -c %U /opt/etcd").strip() == "root"
        assert adopting.managers(lab, installer) == ["ours"]
        # Some old units compute this variable at each start. Its value must not be frozen in the inventory.
        assert "GOMAXPROCS" not in lab.inventory.read_text()
        drive.assert_converged(lab)
        (member,) = drive.document(lab, "status")["members"]
        assert (member["cert_days"] is None) is (not installer.ca)  # only a member with TLS has an expiry

        drive.must(lab, "adopt", "--undo", *confirm)
        assert adopting.files(lab) ^ files_before == set()
        assert adopting.member_list(lab, installer) == members_before
        assert installers.etcdctl(node, installer, "get", "precious").split() == ["precious", "kept"]


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("name", "wal", "upgraded"),
    [("binary-kubernetes", "/var/lib/etcd/wal", "3.6.18"), ("autobase", "/srv/etcd-log", "3.7.5")],
)
def test_the_log_and_the_files_of_others_outlast_every_task(lab_factory, tmp_path, name, wal, upgraded):
    base = CONFIGURATIONS[name]
    installer = replace(
        base,
        ca_name="old CA",  # the writers use OpenSSL, which rejects a certificate with its CA's subject
        settings=base.settings | {"wal-dir": wal},
        # Let etcd's user create its log directory below /srv. The test closes /srv again.
        afterwards=f"{base.afterwards}; chmod 777 /srv",
    )
    lab = lab_factory(version=installer.version)
    confirm = ("--confirm", lab.name)
    v2_loss = adopting.allow_v2_loss(installer)
    # Files of others beside etcd's data and log. Each has 7 bytes, and no task may change its owner or size.
    foreign_files = ("/var/lib/etcd/default/member/snap/db", "/var/lib/etcd/.notes", f"{wal}/README")

    def run(*words):
        """Run a task, and assert that the files of others are unchanged."""
        drive.must(lab, *words, *confirm)
        for node in lab.nodes:
            assert execute(node, 'stat -c %U:%s "$@"', *foreign_files).split() == ["root:7"] * 3, words

    def precious_values():
        return {drive.get(node, "precious") for node in lab.nodes}

    with installed_cluster(lab, installer, tmp_path):
        for node in lab.nodes:
            execute(
                node,
                'chmod 755 /srv; for file do mkdir -p "${file%/*}"; echo theirs >"$file"; done',
                *foreign_files,
            )
        adopting.write_inventory(lab)
        with adopting.traffic(lab, installer, tmp_path, wait=1.0):
            run("adopt", "--import", f"{tmp_path}/ca.crt,{tmp_path}/ca.key")

        # Restore, and undo that.
        installers.etcdctl(lab.nodes[0], installer, "put", "precious", "newer")
        planned = drive.document(lab, "restore", "--from", "latest", "-n")
        assert ("v2-keys" in planned["danger_codes"]) is ("enable-v2" in installer.settings)
        run("restore", "--from", "latest", *v2_loss)
        assert precious_values() == {"kept"}  # the value in the backup that `adopt` took
        # The restored log is where the old unit does not look, so the adoption cannot be undone now.
        assert wal in drive.ends(lab, exit_codes.REFUSED, "adopt", "--undo", "-y", codes="not-adoptable").out
        run("restore", "--undo", *v2_loss)

        # Change etcd's user, and finish the adoption.
        adopting.edit(lab, user="etcd")
        run("deploy")
        run("adopt", "--finish")
        show_wanted_by = "systemctl daemon-reload; systemctl show -p WantedBy --value etcd"
        assert execute(lab.nodes[0], show_wanted_by).split() == ["multi-user.target"]

        # Upgrade, and replace a member.
        run("upgrade", "--to", upgraded, *v2_loss)
        execute(lab.node("n2"), "chmod 755 /var/lib/etcd")
        run("replace-node", "--name", "n2")
        assert execute(lab.node("n2"), "stat -c %a /var/lib/etcd").strip() == "755"

        # The data outlasts a destroy that is undone, and the loss of two members.
        run("destroy")
        run("destroy", "--undo")
        assert precious_values() == {"newer"}
        for node in lab.nodes[1:]:
            execute(node, "systemctl stop etcd; rm -r /var/lib/etcd/member")
        run("recover")
        assert precious_values() == {"newer"}
        drive.assert_converged(lab)

        run("destroy", "--delete-data", "--allow", "deletes-backups")
        run("deploy")
        assert precious_values() == {""}  # a new, empty cluster
        run("remove-node", "--name", "n3")


def test_clients_with_tls_1_2_connect_after_tls_is_turned_on_under_rsa_suites(lab_factory, tmp_path):
    installer = CONFIGURATIONS["sample"]
    lab = lab_factory(nodes=1, version=installer.version)
    with installed_cluster(lab, installer, tmp_path):
        adopting.write_inventory(lab)
        drive.must(lab, "adopt", "--confirm", lab.name)
        adopting.edit(lab, tls={"clients": "both", "peers": "off"})
        drive.must(lab, "deploy", "--confirm", lab.name)
        connect = (
            "openssl s_client -tls1_2 -connect 127.0.0.1:2379 -cert etcdctl.crt -key etcdctl.key </dev/null"
        )
        assert "Cipher is ECDHE-RSA" in execute(
            lab.nodes[0], f"cd /etc/etcdctl-remote/pki/current; {connect}"
        )


def test_an_old_copy_of_the_log_is_never_used_and_a_lost_link_comes_back(lab_factory, tmp_path):
    installer = CONFIGURATIONS["binary-kubernetes"]
    link = "/var/lib/etcd/wal/wal"
    lab = lab_factory(nodes=1, version=installer.version)
    (node,) = lab.nodes
    with installed_cluster(lab, installer, tmp_path):
        # Something else has the name of our link to the log.
        execute(node, f"mkdir {link}")
        assert link in adopting.inspect_hosts(lab).err
        execute(node, f"rmdir {link}")
        adopting.write_inventory(lab)
        drive.must(lab, "adopt", "--confirm", lab.name)

        # Without the link, tasks refuse, and `status` prints the command that brings it back.
        execute(node, f"systemctl stop etcd; rm {link}")
        for words in ("restore --from latest", "destroy", "destroy --delete-data", "adopt --undo"):
            refused = drive.ends(lab, exit_codes.REFUSED, *words.split(), "--confirm", lab.name)
            assert "`sudo ln -sT" in refused.err, refused
        status = drive.run(lab, "status")
        execute(node, re.search("`(sudo ln [^`]+)`", status.out + status.err)[1])
        drive.must(lab, "start", "-y")
        assert drive.get(node, "precious") == "kept"


def test_certificates_with_the_subject_of_their_ca_serve_until_they_are_renewed(lab_factory, tmp_path):
    installer = CONFIGURATIONS["binary-kubernetes"]
    lab = lab_factory(nodes=2, version=installer.version)
    old_lab = replace(lab, nodes=lab.nodes[:1])
    new = lab.nodes[1]
    confirm = ("--confirm", lab.name)
    with installed_cluster(old_lab, installer, tmp_path):
        # This installer gives the CA and the members' certificates the same subject.
        inventory, _ = adopting.write_inventory(old_lab)
        drive.must(lab, "adopt", *confirm, "--import", f"{tmp_path}/ca.crt,{tmp_path}/ca.key")
        drive.must(lab, "check")

        # A new member, a new name in the certificates, and an upgrade.
        adopting.edit(lab, nodes=inventory["nodes"] | {new.name: new.address})
        declared_clients.run_with_canary(lab, "add-node", *confirm)
        adopting.edit(lab, pki=inventory["pki"] | {"names": ["etcd.example.net"]})
        drive.must(lab, "deploy", *confirm)
        assert "etcd.example.net" in str(drive.served_certificate(lab.nodes[0], port=2379).extensions)
        drive.must(lab, "upgrade", "--to", "3.6.18", *confirm, "--allow", "v2-keys")
        assert drive.get(new, "precious") == "kept"
        drive.assert_converged(lab)


def test_advice_for_a_log_that_root_owns_changes_the_owner_of_no_other_file(lab_factory, tmp_path):
    installer = CONFIGURATIONS["binary-kubernetes"]
    wal = "/var/lib/etcd/wal"
    lab = lab_factory(nodes=1, version=installer.version)
    (node,) = lab.nodes
    with installed_cluster(lab, replace(installer, user="etcd"), tmp_path):
        adopting.write_inventory(lab)
        drive.must(lab, "adopt", "--confirm", lab.name)
        execute(
            node,
            f"systemctl stop etcd; cd {wal}; touch 0.tmp notes; chown root: *.wal; chmod 400 *.wal notes",
        )
        status = drive.run(lab, "status")
        execute(node, re.search("`(sudo chown [^`]+)`", status.out + status.err)[1])
        # `0.tmp` is a file of etcd's, and `notes` is not.
        assert execute(node, f"cd {wal}; stat -c %U:%a 0.tmp notes").split() == ["etcd:644", "root:400"]
        drive.must(lab, "start", "-y")
        assert drive.get(node, "precious") == "kept"


def test_a_ca_replacement_does_not_report_a_lost_register_if_there_never_was_one(lab_factory, tmp_path):
    """The *register* lists the client certificates that we have issued. This cluster's CA is not ours, so it has none."""
    installer = CONFIGURATIONS["pigsty"]
    lab = lab_factory(nodes=1, version=installer.version)
    with installed_cluster(lab, installer, tmp_path):
        adopting.write_inventory(lab)
        drive.must(lab, "adopt", "--confirm", lab.name)
        assert "`adopt --import CERT,KEY" in " ".join(drive.document(lab, "status")["advice"])
        paused = drive.run(lab, "rotate-certs", "--ca", "--pause-before-leaves", "--confirm", lab.name)
        stopped = drive.ends(lab, exit_codes.REFUSED, "rotate-certs", "--ca", "-y")
        assert "--allow locks-out" in stopped.err, stopped
        assert "register" not in paused.err + stopped.err
