"""Finding a member in what a host prints."""

from __future__ import annotations

import base64
import json

import pytest
import yaml

from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.operations.installation.discovery.candidates import FoundEtcd, candidates
from etcdctl_remote.operations.installation.discovery.locate import choose, endpoint_of
from etcdctl_remote.remote.runners import KUBEADM_MANIFEST, Container, StaticPod, Unit


def section(title, facts):
    return f"@@{title}\n" + "".join(
        f"{key}={base64.b64encode(text.encode()).decode()}\n" for key, text in facts.items()
    )


def process(*words, cgroup="0::/system.slice/store.service"):
    facts = {
        "words": "\0".join(words) + "\0",
        "status": "PPid:\t6\nUid:\t998\t998",
        "cwd": "/",
        "environment": "",
    }
    return section("process 7", facts | {"cgroup": cgroup, "database": "/srv/etcd/member/snap/db"})


def unit(command, pid=0, variables=""):
    show = (
        f"Id=store.service\nMainPID={pid}\nExecStart={{ path=x ; argv[]={command} ; ignore_errors=no }}\n"
        "EnvironmentFiles=/etc/default/etcd (ignore_errors=yes)"
    )
    return section("unit store.service", {"show": show, "file /etc/default/etcd": variables})


def test_a_stopped_unit_is_read_with_its_variables_and_despite_a_wrong_flag():
    (found,) = candidates(
        unit("/usr/bin/etcd --nonsense 1 $MORE", variables='ETCD_NAME="a"\nMORE=--data-dir /d')
    )
    assert (found.runner, found.flags, found.pid) == (
        Unit("store.service"),
        {"name": "a", "data-dir": "/d"},
        0,
    )


def test_a_running_member_has_the_settings_of_its_process():
    (found,) = candidates(process("etcd", "--name", "then") + unit("/usr/bin/etcd --name=edited", 7))
    assert (found.flags, found.user, found.pid) == ({"name": "then"}, "998", 7)


def test_a_unit_that_merely_contains_the_process_does_not_run_it():
    assert list(candidates(process("etcd") + unit("/usr/sbin/cron -f", 3))) == []


def test_k3s_has_its_settings_beside_its_data():
    (found,) = candidates(process("/usr/local/bin/k3s", "server") + unit("/usr/local/bin/k3s server", 7))
    assert found.flags == {"config-file": "/srv/etcd/config"}


def test_the_data_of_a_pod_is_where_its_volume_says():
    container = {
        "name": "etcd",
        "image": "etcd:3.5.15-0",
        "command": ["etcd", "--data-dir=/var/lib/etcd"],
        "volumeMounts": [{"name": "data", "mountPath": "/var/lib/etcd"}],
        "livenessProbe": {"failureThreshold": 8},
    }
    spec = {"containers": [container], "volumes": [{"name": "data", "hostPath": {"path": "/restored"}}]}
    (found,) = candidates(section(f"pod {KUBEADM_MANIFEST}", {"manifest": yaml.safe_dump({"spec": spec})}))
    assert found.runner == StaticPod(KUBEADM_MANIFEST, 70)
    assert found.on_host("/var/lib/etcd") == "/restored"
    assert found.on_host("/var/lib/etcd2") == "/proc/0/root/var/lib/etcd2"


def test_a_container_with_its_own_network_is_never_asked_at_the_loopback_of_the_host():
    seen = {
        "Name": "/store",
        "Args": [],
        "Config": {"Env": ["ETCD_NAME=a"], "Image": "etcd"},
        "Mounts": [],
        "NetworkSettings": {"Networks": {"bridge": {"IPAddress": "192.0.2.7"}}},
    }
    (found,) = candidates(section("container docker 1f", {"inspect": json.dumps([seen])}))
    assert (found.runner, endpoint_of(found).geturl()) == (
        Container("docker", "store"),
        "http://192.0.2.7:2379",
    )


@pytest.mark.parametrize("text", ["", "[]", "{", "spec: 1", "[{}]", "spec: {containers: [1]}"])
def test_what_cannot_be_read_is_left_out(text):
    titles = (f"pod {KUBEADM_MANIFEST}", "container docker 1f", "unit a.service")
    assert (
        list(
            candidates(
                "".join(
                    section(each, dict.fromkeys(("manifest", "inspect", "show"), text)) for each in titles
                )
            )
        )
        == []
    )


def on_port(port, pid):
    return FoundEtcd(Unit(f"at{port}.service"), {"listen-client-urls": f"https://0.0.0.0:{port}"}, pid=pid)


def test_a_stopped_member_is_preferred_to_another_etcd_that_runs():
    assert choose("n1", [on_port(2383, 7), on_port(2379, 0)], 2379).pid == 0


def test_no_etcd_and_two_equal_ones_are_refused():
    with pytest.raises(Failed, match="no etcd was found"):
        choose("n1", [], 2379)
    with pytest.raises(Refused, match="several etcd"):
        choose("n1", [on_port(1, 7), on_port(2, 8)], 2379)
