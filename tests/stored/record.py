"""Run a release on lab nodes, and record the files that it leaves: `python -m tests.stored.record [VERSION]`.

The default is the last release. A second argument picks stories, as `-k` of pytest does. No run uses this checkout.
"""

import base64
import json
import sys
from pathlib import Path

import pytest

from etcdctl_remote.features.lab import releases
from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes, released
from tests.cluster import adopting, compatibility, drive, installers
from tests.cluster.compatibility import MEMBER_REMOVED, MOVED_ASIDE, SERVING, STARTED, STOPPED, Former
from tests.stored import recordings
from tests.waiting import until

pytestmark = pytest.mark.cluster

OWN = "/var/lib/etcdctl-remote"
RECORD = f"{OWN}/last-change"
RESTORE_NOTE = "/etc/etcd/before-restore"
OWNER = installers.INSTALLERS["kubespray"]
"""The tool that has installed the attached and the adopted cluster."""
# Prints a line for each file and link in the patterns $1: the path, a tab, and the text in base64. $2 marks a link.
READ = r"""find $1 -type f -o -type l 2>/dev/null | sort | while read -r path; do
  printf '%s\t' "$path"
  if [ -L "$path" ]; then printf %s "$2$(readlink "$path")"
  elif [ -s "$path" ] && ! grep -qI '' "$path"; then echo "a program"
  else cat "$path"; fi | base64 -w0; echo
done"""


def since(version):
    return pytest.mark.parametrize("former", released.since(version), indirect=True)


def on_hosts(lab, *patterns):
    scene = {}
    for node in lab.nodes:
        for line in execute(node, READ, " ".join(patterns), recordings.LINK).splitlines():
            path, _, text = line.partition("\t")
            scene[f"{node.name}:{path}"] = base64.b64decode(text).decode()
    return scene


def in_folder(lab, *patterns):
    """Read the operator's files. An inventory's paths to the SSH key and to etcd's archives become portable."""
    scene = {}
    for path in sorted(path for pattern in patterns for path in lab.state.glob(pattern)):
        text = path.read_text("utf-8").replace(f"{lab.state}/", "").replace(f"{Path.home()}/", "~/")
        scene[str(path.relative_to(lab.state))] = text
    return scene


def sightings(lab):
    """Return the journal's lines about revisions and newer data. The others would make up most of a recording."""
    ((name, text),) = in_folder(lab, "*.jsonl").items()
    lines = text.splitlines(keepends=True)
    return {name: "".join(line for line in lines if json.loads(line)["event"] in ("baseline", "newer-data"))}


def member_list(lab):
    return {"etcd members": execute(lab.nodes[0], "etcdctl.sh member list -w json --command-timeout=60s")}


@pytest.mark.preinstalled
@since("0.1.0")
def record_backups_and_restores(lab_factory, former):
    lab = lab_factory(nodes=1, version=compatibility.ETCD)
    (node,) = lab.nodes
    old = Former(lab, former)
    old.change("deploy")
    drive.edit(lab, backup="{keep: {last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0}}")
    old.change("deploy")
    for key, flags in (("a", ""), ("b", ""), ("c", "--no-drill")):
        drive.put(node, key, "value")
        old.run(f"backup {flags}")
    old.run("backup.schedule --every 1d -y")
    execute(node, "systemctl start etcd-backup.service")
    deployed = in_folder(lab, "inventory.*", "backups/*.json") | on_hosts(lab, RECORD) | member_list(lab)
    recordings.save(former.version, "backups", {"taken": deployed})
    recordings.save(former.version, "timer", {"taken": on_hosts(lab, "/var/backups/etcd-*/*.json")})

    if old.is_since("0.8.0"):
        old.kill_after("restart etcd", "restart")
        changes = {"restart killed": on_hosts(lab, RECORD)}
        old.change("restart")
        for count in (5000, 6000):
            drive.edit(lab, settings=f"{{snapshot-count: {count}}}")
            old.change("deploy")
        recordings.save(former.version, "changes", changes | {"deployed twice": on_hosts(lab, RECORD)})

    restore = f"restore --from {min(lab.state.glob('backups/*.db')).name}"
    story = {}
    if old.is_since("0.5.0"):
        old.kill_after(STOPPED, restore)
        story["killed"] = on_hosts(lab, RESTORE_NOTE)
        old.run("start -y")
        story["given up"] = on_hosts(lab, RESTORE_NOTE)
    if old.is_since("0.6.0"):
        old.kill_after(SERVING, restore)
        story["serving"] = on_hosts(lab, RESTORE_NOTE)
    old.change(restore)
    story["done"] = on_hosts(lab, RESTORE_NOTE)
    if old.is_since("0.5.0"):
        old.kill_after(MOVED_ASIDE, "restore --undo")
        story["undoing"] = on_hosts(lab, RESTORE_NOTE)
    recordings.save(former.version, "restore", story)


@pytest.mark.preinstalled
@since("0.8.0")
def record_marks(lab_factory, former):
    lab = lab_factory(nodes=1, version=compatibility.ETCD)
    old = Former(lab, former)
    old.change("deploy")
    old.run("backup")
    old.change("restore --from latest")
    old.change("restore --undo")
    undone = in_folder(lab, "inventory.yaml", "backups/*.json", "backups/*undone")
    recordings.save(former.version, "marks", {"undone": undone})


@since("0.4.0")
def record_attached(lab_factory, former, tmp_path):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    old = Former(lab, former)

    def with_status(scene):
        return scene | {"etcd status": installers.etcdctl(node, OWNER, "endpoint", "status", "-w", "json")}

    with installers.installed_cluster(lab, OWNER, tmp_path):
        assert adopting.inspect_hosts(lab, program=old.program, task="attach").code == 0
        story = {"attached": with_status(in_folder(lab, "inventory.yaml"))}
        adopting.edit(lab, release={"archive": releases.pattern()})
        restore = f"restore --from {old.run('backup -o json').json()['name']}"

        if old.is_since("0.5.0"):
            fall = {"before": with_status(in_folder(lab, "inventory.yaml"))}
            execute(node, "systemctl stop etcd; rm -r /var/lib/etcd/member; systemctl start etcd")
            if old.is_since("0.6.0"):
                old.run("health", exit_codes.FAILED)
                fall["seen"] = sightings(lab)
            drive.run(lab, "backup", program=old.program)  # only some releases fail it
            fall["backed up"] = in_folder(lab, "backups/*.json")
            if old.is_since("0.6.0"):
                old.run("backup --accept")
                fall["accepted"] = sightings(lab)
            recordings.save(former.version, "fall", fall)

        old.kill_after("stop *", restore)
        story["killed"] = on_hosts(lab, f"{OWN}/restore-*")
        if old.is_since("0.6.0"):
            old.kill_after("Record that the data is in place: write *.unfinished", restore)
            story["serving"] = on_hosts(lab, f"{OWN}/restore-*")
        old.change(restore)
        story["done"] = with_status(on_hosts(lab, f"{OWN}/restore-*"))
        old.kill_after("stop *", "restore --undo")
        story["undoing"] = on_hosts(lab, f"{OWN}/restore-*")
        recordings.save(former.version, "attached", story)


@since("0.3.0")
def record_adoption(lab_factory, former, tmp_path):
    lab = lab_factory(nodes=1)
    old = Former(lab, former)
    places = "/etc/systemd/system/etcd*", "/usr/local/bin/etcd*", f"{OWN}/adoption"
    with installers.installed_cluster(lab, OWNER, tmp_path):
        before = on_hosts(lab, *places)
        assert adopting.inspect_hosts(lab, program=old.program).code == 0
        old.change("adopt")
        adopted = on_hosts(lab, *places) | in_folder(lab, "inventory.yaml")
        recordings.save(former.version, "adoption", {"before": before, "adopted": adopted})


@pytest.mark.preinstalled
@since("0.5.0")
def record_members(lab_factory, former):
    lab = lab_factory(version=compatibility.ETCD)
    n1, n2, n3 = lab.nodes
    old = Former(lab, former)
    old.change("deploy")

    if old.is_since("0.7.0"):
        lose_writes_that_n3_has(lab)
        old.run("status")
        newer = {"seen": sightings(lab) | member_list(lab)}
        drive.run(lab, "backup", "--accept", program=old.program)
        recordings.save(former.version, "newer data", newer | {"given up": sightings(lab)})
        execute(n3, "rm -r /var/lib/etcd/member")  # or its replacement would be refused

    old.kill_after(MEMBER_REMOVED, "replace-node --name n3")
    story = {"replace-node": on_hosts(lab, f"{OWN}/member-change") | member_list(lab)}
    old.change("remove-node --name n3")
    drive.list_only_nodes(lab, "n1", "n2", "n3")
    old.kill_after(STARTED, "add-node")
    compatibility.await_learner(lab, "n3")
    story["add-node"] = on_hosts(lab, f"{OWN}/member-change") | member_list(lab)
    old.kill_after(MEMBER_REMOVED, "remove-node --name n3")
    story["remove-node"] = on_hosts(lab, f"{OWN}/member-change") | member_list(lab)
    recordings.save(former.version, "members", story)

    for node in (n2, n3):
        execute(node, "systemctl stop etcd; rm -rf /var/lib/etcd/member")
    old.kill_after(MOVED_ASIDE, f"recover --node {n1.name}")
    recordings.save(former.version, "recover", {"killed": on_hosts(lab, RESTORE_NOTE)})


def lose_writes_that_n3_has(lab):
    """Roll back the disks of n1 and n2, and leave n3 stopped."""
    n1, n2, n3 = lab.nodes

    def start(script):
        for node in (n1, n2):
            execute(node, f"systemctl stop etcd; cd /var/lib/etcd; {script}")
        for node in (n1, n2):
            execute(node, "systemctl start --no-block etcd")
        for node in (n1, n2):
            until(
                lambda node=node: execute(node, "etcdctl.sh get x >/dev/null 2>&1 && echo yes; :"), node.name
            )

    start("cp -a member /var/tmp/member")
    execute(
        n3,
        "for key in $(seq 20); do etcdctl.sh put $key value --command-timeout=60s; done; systemctl stop etcd",
    )
    start("rm -r member; mv /var/tmp/member .")


if __name__ == "__main__":
    chosen = " and ".join(f"({word})" for word in sys.argv[1:] or [released.LAST])
    sys.exit(pytest.main([__file__, "-o", "python_functions=record_*", "-v", "--durations=0", "-k", chosen]))
