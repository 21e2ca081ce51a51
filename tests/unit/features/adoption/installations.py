"""Foreign installations as `adopt` finds them, without hosts."""

import base64
from dataclasses import replace
from pathlib import Path

from etcdctl_remote.desired.inventory.init import SshFlags
from etcdctl_remote.desired.inventory.ssh_target import SshTarget
from etcdctl_remote.engine.installation.discovery.candidates import HostScan
from etcdctl_remote.features.adoption.describe import merge_members
from etcdctl_remote.features.adoption.inventory_yaml import inventory_text, parse_described
from etcdctl_remote.features.adoption.running_etcd import read_process, require_one_running
from etcdctl_remote.observed.member.member_state import Member
from etcdctl_remote.observed.state import HostState

SHOW = "MainPID=7\nFragmentPath=/etc/systemd/system/etcd.service\nExecStart={ path=/usr/bin/etcd }\n"


def script_output(**changed):
    """Return what `attach/find.sh` and `adoption/scripts/describe.sh` print for one plain member."""
    facts = {
        "program": "/usr/bin/etcd",
        "unit": "etcd.service",
        "cwd": "/",
        "user": "etcd\n",
        "parent": "1\n",
        "environment": "",
        "files": "1024\n",
        "words": "/usr/bin/etcd\0",
        "version": "3.5.37\n",
        "tools": "/usr/bin/etcdctl etcdctl version: 3.5.37\n",
        "show": SHOW,
    } | changed
    facts["status"] = f"PPid: {facts['parent']}"  # as in /proc/PID/status
    facts["cgroup"] = facts["unit"]
    facts["show"] = f"Id={facts['unit']}\n{facts['show']}"
    encoded = [
        f"{key}={base64.b64encode(value.encode(errors='replace')).decode()}" for key, value in facts.items()
    ]
    # The process and its unit get the same facts, each as a line `key=BASE64`.
    return "\n".join(("@@process 7", *encoded, f"@@unit {facts['unit']}", *encoded, ""))


def read_installation(text):
    return read_process(require_one_running(HostScan(text)), text)


def installation(number=1, version="3.5.37", advertised="", **flags):
    """Member nN at 10.0.0.N, without TLS. Underscores in `flags` stand for dashes."""
    address = f"10.0.0.{number}"
    name = f"n{number}"
    url = f"http://{advertised or address}"
    member = Member(id=number, name=name, peer_urls=(f"{url}:2380",), client_urls=(f"{url}:2379",))
    all_flags = {
        "name": name,
        "data-dir": "/var/lib/etcd",
        "listen-peer-urls": f"http://{address}:2380",
        "listen-client-urls": f"http://127.0.0.1:2379,http://{address}:2379",
    } | {key.replace("_", "-"): value for key, value in flags.items()}
    tools = "".join(f"/usr/bin/{tool} {tool} version: {version}\n" for tool in ("etcdctl", "etcdutl"))
    etcd = read_installation(script_output(version=version, tools=tools))
    # `listed_by` is the cluster ID and the ID of the member that answered.
    return replace(etcd, flags=all_flags, member=HostState(name, members=(member,), listed_by=(9, number)))


def cluster_of(*members):
    """Return the inventory that `adopt` would write for these members, parsed."""
    data = merge_members({SshTarget(f"10.0.0.{number}"): member for number, member in enumerate(members, 1)})
    return parse_described(inventory_text("prod", data, SshFlags()), Path("inventory.yaml"))
