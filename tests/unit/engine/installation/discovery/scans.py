"""What `scripts/attach/find.sh` prints, and a host that answers with it."""

import base64
import json
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

from etcdctl_remote import scripts
from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.engine.installation.discovery.candidates import HostScan
from etcdctl_remote.features.attach.installation.locate import locate

ETCD_PID = 7


def to_base64(text):
    return base64.b64encode(text.encode()).decode()


def section(title, facts):
    """Return one section of the output: its title, then a line KEY=BASE64 for each fact."""
    return f"@@{title}\n" + "".join(f"{key}={to_base64(text)}\n" for key, text in facts.items())


def process(*words, pid=ETCD_PID, **overrides):
    """Describe a running process with this command line."""
    facts = {
        "words": "\0".join(words) + "\0",
        "status": "PPid:\t6\nUid:\t998\t998",
        "cwd": "/",
        "environment": "",
        "cgroup": "0::/system.slice/store.service",
        "database": "/srv/etcd/member/snap/db",
    }
    return section(f"process {pid}", facts | overrides)


def unit(command, pid=0, variables="", name="store.service", shown="", **overrides):
    """Describe a systemd unit, which is stopped unless it has a `pid`.

    `variables` is its environment file, and `shown` has more lines of `systemctl show`.
    """
    show = (
        f"Id={name}\nMainPID={pid}\nExecStart={{ path=x ; argv[]={command} ; ignore_errors=no }}\n"
        f"EnvironmentFiles=/etc/default/etcd (ignore_errors=yes)\nActiveState={'active' if pid else 'inactive'}\n{shown}"
    )
    files = dict.fromkeys(("file /etc/default/etcd", "env-file /etc/default/etcd"), variables)
    return section(f"unit {name}", {"show": show, **files, **overrides})


def container(name="store", command="etcd --data-dir /d", pid=0, image="etcd", labels=None, **overrides):
    """Describe a container, which is stopped unless it has a `pid`. By default, /srv/NAME is mounted at /d."""
    path, *arguments = command.split()
    details = {
        "Id": f"id-of-{name}",
        "Name": f"/{name}",
        "Path": path,
        "Args": arguments,
        "State": {"Pid": pid},
        "Config": {"Env": [], "Image": image, "Labels": labels},
        "HostConfig": {},
        "Mounts": [{"Type": "bind", "Source": f"/srv/{name}", "Destination": "/d"}],
        "NetworkSettings": {"Networks": {"bridge": {"IPAddress": "192.0.2.7"}}},
    }
    running = process(*command.split(), pid=pid, cgroup="") if pid else ""
    return running + section(f"container docker {name}", {"inspect": json.dumps([details | overrides])})


def candidates(output):
    return list(HostScan(output).candidates())


def find(output, files=None, *, attaching=False, **remembered):
    """Locate the member of n1 from a scan's output. The host has `files`, and the inventory has `remembered`.

    While `attaching`, the cluster's ID is not known yet.
    """

    def run(command):
        if command.script == scripts.load("attach/find"):
            return SimpleNamespace(text=output)
        return SimpleNamespace(
            # The paths follow the user, the process ID and the part to read.
            text="\n".join(to_base64((files or {}).get(path, "")) for path in command.args[3:])
        )

    inventory = 'cluster: c\nmanaged: false\ncluster_id: a\nversion: "3.6.18"\nnodes: {n1: 192.0.2.1}\n'
    if remembered:
        inventory += f"attach: {json.dumps({'members': {'n1': remembered}})}"
    cluster = reader.parse(inventory, Path("inventory.yaml"))
    if attaching:
        cluster = replace(cluster, cluster_id=None)
    return locate(cluster, SimpleNamespace(name="n1", run=run)).etcd
