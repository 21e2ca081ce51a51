"""The printed commands for a member with a `wal-dir`, run by a real shell with stand-ins for etcd and systemd.

`replace-node` cannot replace an attached member that keeps its log in a `wal-dir`, so it prints commands. These start a
temporary etcd as a learner in a new folder, fetch a snapshot as its database, move the old files aside, and put the new
ones in their place.
"""

import os
import subprocess
from urllib.parse import urlsplit

import pytest

from etcdctl_remote.engine.installation.discovery.found import FoundEtcd
from etcdctl_remote.features.attach.installation.access import Access, BorrowedFiles
from etcdctl_remote.features.attach.installation.connections import AttachedMember
from etcdctl_remote.features.attach.installation.rejoin_by_hand import RejoinByHand
from etcdctl_remote.remote.runners import KUBEADM_ETCD, OUR_UNIT

# `sudo` drops `-u USER` and runs the rest. `systemctl` and `sync` do nothing.
# `systemd-run` plays the temporary etcd: in its working directory it writes the database "empty" and the log "new".
# `etcdctl snapshot save FILE` writes "copied", and other etcdctl commands do nothing.
STAND_INS = """sudo() { [ "$1" != -u ] || shift 2; "$@"; }
systemctl() { :; }
sync() { :; }
systemd-run() {
  for word; do [[ $word != WorkingDirectory=* ]] || cd "${word#*=}"; done
  mkdir -p member/{snap,wal}
  echo -n empty >member/snap/db
  echo -n new >member/wal/0.wal
}
etcdctl() { [ "$1" != snapshot ] || echo -n copied >"$3"; }
"""
STAMP = "1"  # names the folders of one attempt


def commands(data="/d", wal="/w", runner=OUR_UNIT, user="0", client_files=None):
    """Return the commands for a member that runs as `user`. etcdctl uses the certificate in `client_files`."""
    etcd = FoundEtcd(runner, {"name": "n1", "data-dir": str(data), "wal-dir": str(wal)}, user)
    member = AttachedMember(etcd, urlsplit("https://127.0.0.1:2379"), Access(client_files=client_files))
    rejoin = RejoinByHand(
        member, old=None, peer_urls=("https://n1:2380",), etcdctl=("etcdctl",), etcd=("etcd",), stamp=STAMP
    )
    return list(rejoin.commands())


@pytest.mark.parametrize("has_data", [True, False])
@pytest.mark.parametrize("wal", ["log", "data/wal", "data/member/wal"])
def test_old_files_are_kept_and_new_ones_take_their_place_whatever_the_path(tmp_path, wal, has_data):
    root = tmp_path / "it's a $(false) *"  # a name that breaks any command without proper quoting
    old_files = ("data/member/snap/db", f"{wal}/0.wal") if has_data else ()
    for name in old_files:
        (root / name).parent.mkdir(parents=True)
        (root / name).write_text("old")

    for command in commands(root / "data", root / wal, user=str(os.getuid())):
        subprocess.run(["bash", "-ec", STAND_INS + command], cwd=tmp_path, check=True)

    files = {str(path.relative_to(root)): path.read_text() for path in root.rglob("*") if path.is_file()}
    moved_aside = {
        f"data/moved-aside.{STAMP}/member/{name}": "old" for name in ("snap/db", "wal/0.wal") if has_data
    }
    assert files == {"data/member/snap/db": "copied", f"{wal}/0.wal": "new", **moved_aside}


def test_a_pods_manifest_goes_where_the_task_finds_it_again():
    """A static pod is stopped by moving its manifest away. `replace-node` later moves it back to start the pod."""
    assert f"sudo mv {KUBEADM_ETCD.manifest} {KUBEADM_ETCD.stopped_manifest}" in commands(runner=KUBEADM_ETCD)


def test_a_database_that_root_has_fetched_is_given_to_etcds_user():
    """Only root (user 0) can read the client certificate, so root runs `etcdctl snapshot save`."""
    printed = commands(user="etcd", client_files=BorrowedFiles("/c.crt", "/c.key", reader="0"))
    assert f"sudo chown -h etcd /d/etcdctl-remote.restored/{STAMP}/member/snap/db" in printed
