"""What cannot be adopted is refused with all its obstacles, before any change.

An *obstacle* is anything that stops an adoption. Kubespray has installed the cluster, with settings in /etc/etcd.env.
"""

import re
import shlex

import pytest

from etcdctl_remote.errors import Failed
from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, drive, installers
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.waiting import until

pytestmark = pytest.mark.cluster

INSTALLER = INSTALLERS["kubespray"]


@pytest.fixture
def lab(lab3, tmp_path):
    with installed_cluster(lab3, INSTALLER, tmp_path):
        yield lab3


def assert_refused(lab, *values, nodes=None, code="not-adoptable"):
    """Assert that `adopt --host …` refuses and names all the values, changes no host, and writes no inventory."""
    with drive.assert_untouched(lab, but="/var/lib/etcd/"):
        done = adopting.inspect_hosts(lab, "-o", "json", nodes=nodes)
    assert (done.code, done.json()["error_code"]) == (exit_codes.REFUSED, code), done
    assert [value for value in values if value not in done.out] == [], done
    assert not lab.inventory.exists()
    return done


def etcdctl(lab, *words):
    return installers.etcdctl(lab.nodes[0], INSTALLER, *words)


def test_unnamed_members_are_not_contacted_and_the_full_command_is_printed(lab):
    count_logins = "journalctl -q -u ssh | grep -c Accepted; :"
    before = execute(lab.nodes[2], count_logins)
    done = assert_refused(lab, "n3", nodes=lab.nodes[:2], code="not-in-inventory")
    assert execute(lab.nodes[2], count_logins) == before
    words = shlex.split(re.search("`(adopt [^`]+)`", done.err)[1])
    hosts_in_command = [words[index + 1] for index, word in enumerate(words) if word == "--host"]
    assert hosts_in_command == [node.address for node in lab.nodes]


def test_a_member_that_is_down_or_a_lost_quorum_is_refused(lab):
    execute(lab.nodes[2], "systemctl stop etcd")
    assert list(assert_refused(lab).hosts) == [lab.nodes[2].address]
    execute(lab.nodes[1], "systemctl stop etcd")
    assert_refused(lab, lab.nodes[0].address, "`help attached`", nodes=lab.nodes[:1])


def test_a_learner_is_refused(lab):
    add = ("member", "add", "n4", "--learner", f"--peer-urls=https://{lab.nodes[0].address}:2999")
    until(lambda: try_etcdctl(lab, *add), "a learner")
    learner = re.search(r"(\w+), unstarted", etcdctl(lab, "member", "list"))[1]
    assert_refused(lab, learner)


def try_etcdctl(lab, *words):
    """Return etcdctl's output, or nothing if it fails: etcd adds no member while its peer connections are new."""
    try:
        return etcdctl(lab, *words)
    except Failed:
        return ""


def test_hosts_with_different_layouts_are_refused(lab):
    move = "mv /var/lib/etcd /srv/etcd; sed -i s,/var/lib/etcd,/srv/etcd, /etc/etcd.env"
    execute(lab.nodes[2], f"systemctl stop etcd; {move}; systemctl start etcd")
    assert_refused(lab, "`paths.data`", "/srv/etcd")


def test_two_clusters_are_refused(lab):
    reset_member = (
        "systemctl stop etcd; rm -r /var/lib/etcd/member; sed -i '/INITIAL_CLUSTER=/d' /etc/etcd.env"
    )
    execute(lab.nodes[2], f"{reset_member}; systemctl start etcd")
    assert_refused(lab, *(node.address for node in lab.nodes), "`help attached`")


def test_an_etcd_in_its_own_root_is_refused_as_a_container(lab):
    """`RootDirectory` gives etcd a root directory of its own, as a container would."""
    root = (
        "printf '[Service]\\nRootDirectory=/srv\\nBindPaths=/usr /etc /var /lib /lib64\\nMountAPIVFS=yes\\n'"
    )
    execute(
        lab.nodes[2],
        f"{root} >/etc/systemd/system/etcd.service.d/root.conf; systemctl daemon-reload; systemctl restart etcd",
    )
    assert_refused(lab, lab.nodes[2].address, "restore --from FILE --foreign")


def test_other_tasks_name_adopt_and_an_inventory_is_never_overwritten_or_applied(lab):
    """A generated inventory is not replaced, and `adopt` refuses one whose settings differ from the running ones.

    An inventory from `init` would start our hourly compaction, among other things.
    """
    inventory, _ = adopting.write_inventory(lab)
    text = lab.inventory.read_text("utf-8")
    assert adopting.inspect_hosts(lab).code == exit_codes.USAGE
    assert lab.inventory.read_text("utf-8") == text

    with drive.assert_untouched(lab, but="/var/lib/etcd/"):
        for task in ("check", "status"):
            done = drive.run(lab, task)
            assert "`adopt" in done.out + done.err, done
        adopting.edit(lab, settings={**inventory["settings"], "auto-compaction-retention": "1h"})
        refused = drive.ends(lab, exit_codes.REFUSED, "adopt", "-y", codes="not-adoptable")
    drive.assert_line(refused, "n1", "auto-compaction-retention", "8", "1h")


def test_every_obstacle_is_listed_at_once_and_each_remedy_works(lab):
    first, second, third = lab.nodes
    ssl = INSTALLER.leaves  # the directory of the member's certificates
    unsupported_settings = f"""ETCD_LISTEN_CLIENT_HTTP_URLS=https://127.0.0.1:2382
    ETCD_CLIENT_CERT_FILE={ssl}/peer.pem
    ETCD_CLIENT_KEY_FILE={ssl}/peer-key.pem
    ETCD_PEER_CLIENT_CERT_FILE={ssl}/server.pem
    ETCD_PEER_CLIENT_KEY_FILE={ssl}/server-key.pem
    ETCD_CLIENT_CRL_FILE={ssl}/crl
    ETCD_PEER_CRL_FILE={ssl}/crl
    ETCD_ADVERTISE_CLIENT_URLS=https://{first.address}:2379,https://127.0.0.1:2379"""
    # Makes the empty revocation list that those settings name.
    make_crl = f"""cd {ssl}; : >index; printf '[ca]\\ndefault_ca=ca\\ndatabase=index\\n' >conf
    openssl ca -config conf -gencrl -md sha256 -crldays 9 -cert ca.pem -keyfile ca-key.pem | openssl crl -outform DER >crl"""

    # n1 gets settings that we cannot take over.
    execute(first, make_crl)
    execute(
        first,
        'cp /etc/etcd.env /root; echo "$1" >>/etc/etcd.env; systemctl restart etcd',
        unsupported_settings,
    )
    # n2 gets a second peer URL, a closed /opt/etcd with a release directory in it, force-new-cluster, and no etcdctl.
    member = re.search(r"(\w+), started, n2", etcdctl(lab, "member", "list"))[1]
    etcdctl(
        lab,
        "member",
        "update",
        member,
        f"--peer-urls=https://{second.address}:2380,https://{second.address}:2390",
    )
    execute(
        second,
        "mkdir -p /opt/etcd/v3.5.37; chmod 700 /opt/etcd; echo ETCD_FORCE_NEW_CLUSTER=true >>/etc/etcd.env",
    )
    execute(second, "mv /usr/local/bin/etcdctl /root")
    # On n3, /opt/etcd belongs to a user who could have put a release there.
    execute(third, "mkdir -p /opt/etcd/v3.6.18; chown ops /opt/etcd")

    done = assert_refused(
        lab,
        "`listen-client-http-urls`",
        "`client-cert-file`",
        "`peer-client-cert-file`",
        "`client-crl-file`",
        "`peer-crl-file`",
        "`advertise-client-urls`",
        f"member update {member}",
        "/opt/etcd/v3.5.37",
        "`sudo chmod 755 /opt/etcd`",
        "force-new-cluster",
        "etcdctl 3.5",
        "/opt/etcd/v3.6.18",
    )

    # Remove the obstacles, with the printed commands where there are any.
    execute(first, "mv /root/etcd.env /etc; systemctl restart etcd")
    execute(second, "mv /root/etcdctl /usr/local/bin")
    for command in re.findall("`(sudo [^`]+)`", done.err):
        execute(second, command)
    execute(second, "mv /opt/etcd/v3.5.37 /opt/etcd/old; sed -i /FORCE/d /etc/etcd.env")
    execute(third, "mv /opt/etcd/v3.6.18 /opt/etcd/old")

    # One last obstacle, which needs `--allow`.
    execute(
        third,
        "sed -i '1i # This file is managed by Puppet' /etc/systemd/system/etcd.service; systemctl daemon-reload",
    )
    adopting.write_inventory(lab)
    drive.ends(lab, exit_codes.REFUSED, "adopt", "--confirm", lab.name, codes="other-manager")
    assert adopting.managers(lab, INSTALLER) == ["theirs"] * 3
    drive.must(lab, "adopt", "--confirm", lab.name, "--allow", "other-manager")
    assert {drive.get(node, "precious") for node in lab.nodes} == {"kept"}
