"""Find a member in the output of a host's scan.

`process`, `unit` and `container` each make up a part of a scan's output, and `+` joins the parts. By default the unit
is store.service, and the container is `store`, with /srv/store mounted at /d, its data directory. Both are stopped
unless they get a `pid`. `candidates` lists every etcd in the output, and `find` picks the member of n1. The arguments
`run_by` and `data_dir` of `find` are what the inventory remembers. A *runner* is what starts an etcd.
"""

import pytest
import yaml

from etcdctl_remote.engine.installation.discovery.candidates import OPENSHIFT_MANIFEST
from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.features.attach.installation.listeners import endpoint_of, metrics_endpoint_of
from etcdctl_remote.features.attach.installation.next_start import overrides
from etcdctl_remote.remote.runners import KUBEADM_MANIFEST, Container, MissingRunner, StaticPod, Unit

from .scans import ETCD_PID, candidates, container, find, process, section, unit


def test_a_stopped_unit_is_read_with_its_variables_and_despite_a_wrong_flag():
    (etcd,) = candidates(
        unit("/usr/bin/etcd --nonsense 1 $MORE", variables='ETCD_NAME="a"\nMORE=--data-dir /d')
    )
    assert etcd.runner == Unit("store.service")
    assert etcd.flags == {"name": "a", "data-dir": "/d"}
    assert etcd.pid == 0


def test_a_comment_after_a_quoted_value_belongs_to_it_as_for_systemd():
    (etcd,) = candidates(unit("/usr/bin/etcd", variables='ETCD_NAME="a" \r\nETCD_DATA_DIR="/d" # old'))
    assert etcd.flags == {"name": "a", "data-dir": "/d# old"}


def test_a_running_member_has_the_settings_of_its_process():
    (etcd,) = candidates(
        process("etcd", "--name", "at-start") + unit("/usr/bin/etcd --name=edited", pid=ETCD_PID)
    )
    # 998 is the user of every made-up process.
    assert (etcd.flags, etcd.user, etcd.pid) == ({"name": "at-start"}, "998", ETCD_PID)


def test_a_unit_that_merely_contains_the_process_does_not_run_it():
    """The process is in the unit's cgroup, but the unit's main process is cron."""
    assert list(candidates(process("etcd") + unit("/usr/sbin/cron -f", pid=3))) == []


@pytest.mark.parametrize("program", ["/usr/local/bin/k3s", "/proc/self/exe"])
def test_k3s_has_its_settings_beside_its_data_and_a_port_for_metrics(program):
    config = "listen-client-http-urls: https://127.0.0.1:2382\nlisten-metrics-urls: http://127.0.0.1:2381"
    etcd = find(
        process(program, "server") + unit("/usr/local/bin/k3s server", pid=ETCD_PID),
        # The made-up process has its database in /srv/etcd.
        files={"/srv/etcd/config": config},
    )
    assert etcd.platform.name == "k3s"
    assert metrics_endpoint_of(etcd).geturl() == "http://127.0.0.1:2381"


def test_rke2_is_found_without_its_manifest_below_its_own_data_dir():
    # The flag --data-dir wins over the configuration file of rke2.
    output = unit(
        "/usr/bin/rke2 server --data-dir /r", name="rke2-server.service", config="data-dir: /overruled"
    )
    etcd = find(output, files={"/r/server/db/etcd/config": "data-dir: /r/server/db/etcd"})
    assert etcd.data == "/r/server/db/etcd"


def test_the_data_of_a_pod_is_where_its_volume_says():
    etcd_container = {
        "name": "etcd",
        "image": "etcd:3.5.15-0",
        "command": ["etcd", "--data-dir=/var/lib/etcd"],
        "volumeMounts": [{"name": "data", "mountPath": "/var/lib/etcd"}],
        "livenessProbe": {"failureThreshold": 8},
    }
    spec = {"containers": [etcd_container], "volumes": [{"name": "data", "hostPath": {"path": "/restored"}}]}
    (etcd,) = candidates(section(f"pod {KUBEADM_MANIFEST}", {"manifest": yaml.safe_dump({"spec": spec})}))
    assert etcd.runner == StaticPod(KUBEADM_MANIFEST, patience=70)  # seconds: 8 - 1 probes, 10 s apart
    assert etcd.on_host("/var/lib/etcd") == "/restored"
    assert etcd.on_host("/var/lib/etcd2") == "/proc/0/root/var/lib/etcd2"  # not in the volume


def test_a_container_with_its_own_network_is_never_asked_at_the_loopback_of_the_host():
    (etcd,) = candidates(container())
    assert etcd.runner == Container("docker", "store")
    assert endpoint_of(etcd).geturl() == "http://192.0.2.7:2379"  # the made-up container's own address


@pytest.mark.parametrize("text", ["", "[]", "{", "spec: 1", "[{}]", "spec: {containers: [1]}"])
def test_what_cannot_be_read_is_left_out(text):
    titles = (f"pod {KUBEADM_MANIFEST}", "container docker 1f", "unit a.service")
    facts = dict.fromkeys(("manifest", "inspect", "show"), text)
    output = "".join(section(title, facts) for title in titles)
    assert list(candidates(output)) == []


def test_a_stopped_member_is_preferred_to_another_etcd_that_runs():
    """The running one serves Kubernetes' events, on another port than the inventory's."""
    other = container("events", "etcd --listen-client-urls https://0.0.0.0:2383", pid=ETCD_PID)
    assert find(other + container()).runner.key == "docker:store"


def test_no_etcd_and_two_equal_ones_are_refused():
    with pytest.raises(Failed, match="no etcd was found"):
        find("")
    for pid_a, pid_b in ((0, 0), (7, 14)):  # both stopped, then both running
        with pytest.raises(Refused, match="several etcd"):
            find(container("a", pid=pid_a) + container("b", pid=pid_b))


def etcd_unit(service, name, port, pid=0, more=""):
    command = f"/usr/bin/etcd --name {name} --data-dir /var/lib/{service} --listen-client-urls http://0.0.0.0:{port} {more}"
    running = process(*command.split(), pid=pid, cgroup=f"0::/system.slice/{service}.service") if pid else ""
    return running + unit(command, pid=pid, name=f"{service}.service")


@pytest.mark.parametrize("main_pid", [0, 7])
@pytest.mark.parametrize("events_pid", [0, 14])
def test_attach_does_not_choose_between_two_clusters(main_pid, events_pid):
    """Neither the default port decides, nor which of them runs, nor a member that has the host's name."""
    host = etcd_unit("etcd", "n1", 2379, main_pid) + etcd_unit("etcd-events", "n1-events", 2383, events_pid)
    with pytest.raises(Refused) as refusal:
        find(host, attaching=True)
    assert refusal.value.code == "several-etcd"
    assert [etcd.runner.key for etcd in refusal.value.candidates] == ["etcd.service", "etcd-events.service"]
    for service in ("etcd.service", "etcd-events.service"):
        assert find(host, attaching=True, run_by=service).runner.key == service


@pytest.mark.parametrize(
    "other",
    [
        etcd_unit("leftover", "default", 2379),
        etcd_unit("fellow", "n2", 2381, 14, "--initial-advertise-peer-urls http://a:2382"),
    ],
    ids=["leftover", "fellow member"],
)
def test_attach_needs_no_choice_if_the_host_has_one_cluster(other):
    member = etcd_unit("etcd", "n1", 2379, ETCD_PID, "--initial-cluster n1=http://a:2380,n2=http://a:2382")
    assert find(other + member, attaching=True).runner.key == "etcd.service"


def test_what_is_observed_wins_over_the_inventory():
    assert find(container(), run_by="docker:store", data_dir="/former").data == "/srv/store"
    assert find(container(), run_by="former.service", data_dir="/srv/store").runner.key == "docker:store"

    moved = process("etcd", "--name=n1", "--data-dir=/new") + unit("/usr/bin/etcd", pid=ETCD_PID)
    assert find(moved, run_by="docker:former", data_dir="/former").data == "/new"


def test_another_container_does_not_stand_in_for_one_that_is_gone():
    etcd = find(container("other", pid=ETCD_PID), run_by="docker:store", data_dir="/srv/store")
    assert etcd.runner == MissingRunner("docker:store", "/srv/store")


def test_a_unit_that_has_lost_its_settings_is_not_offered_for_a_start():
    etcd = find(unit("/usr/bin/etcd"), run_by="store.service", data_dir="/d")
    assert (etcd.runner.key, etcd.data) == ("store.service", "/d")
    # `overrides` lists what forbids the next start.
    assert "its settings are unknown" in next(overrides(etcd)).problem
    assert etcd.settings_fix == "correct its settings in /etc/default/etcd"


def test_an_open_quote_is_named_with_its_variable_and_file():
    variables = 'ETCD_NAME="a\nETCD_DATA_DIR="/d"\n'
    etcd = find(unit("/usr/bin/etcd", variables=variables), run_by="store.service", data_dir="/d")
    assert (etcd.runner, etcd.data) == (Unit("store.service"), "/d")
    assert str(next(overrides(etcd)).fix) == "correct ETCD_NAME in /etc/default/etcd, then run `start`"


def test_a_unit_without_settings_is_found_if_nothing_else_is():
    etcd = find(unit("/usr/bin/etcd"))
    assert (etcd.runner.key, etcd.data, etcd.why_settings_unknown) == ("store.service", "/default.etcd", "")


@pytest.mark.parametrize(
    ("output", "place"),
    [
        (section(f"pod {OPENSHIFT_MANIFEST}", {"manifest": "x"}), "OpenShift"),
        (process("etcd", contained="yes", cgroup="0::/kubepods.slice/a"), "may move between hosts"),
        (container(labels={"com.docker.swarm.task.id": "1"}), "may move between hosts"),
        (process("etcd", contained="yes", cgroup="0::/user.slice/libpod-1"), "rootless"),
    ],
    ids=["openshift", "pod", "swarm", "rootless"],
)
def test_an_unsupported_place_is_named(output, place):
    with pytest.raises(Refused, match=place):
        find(output)


def test_a_process_without_a_unit_is_the_member_only_with_the_inventorys_data():
    """After a start in another folder, etcd has the same name and IDs, but none of its keys."""
    output = process("etcd", "--name=n1", "--data-dir=/srv/etcd")
    assert find(output).pid == ETCD_PID
    assert find(output, data_dir="/srv/etcd").pid == ETCD_PID
    stopped = find(output, data_dir="/real")
    assert (stopped.pid, stopped.data) == (0, "/real")


@pytest.mark.parametrize(
    ("command", "next_urls"),
    [
        ("/usr/bin/etcd", {"listen-client-urls": "http://localhost:2379"}),
        ("/opt/wrapper/etcd", {}),
        ("/bin/sh -c exec /usr/bin/etcd --listen-client-urls=http://$HOST.example.com:2379", {}),
    ],
)
def test_the_urls_of_the_next_start_are_known_only_without_a_script(command, next_urls):
    running = process("/usr/bin/etcd", "--listen-client-urls=http://n1.example.com:2379")
    service = unit(command, pid=ETCD_PID, variables="ETCD_LISTEN_CLIENT_URLS=http://localhost:2379")
    assert find(running + service).next_urls == next_urls
