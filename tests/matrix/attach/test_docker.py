"""Members in real Docker containers, each with a network of its own.

An *attached* cluster is one that another tool still manages. `attached.run` runs a task, and asserts its exit code.
`go_through_trouble` starts a member, attaches it, and takes it through a full database, a stop, a restore and its undo.
`remove_local_files` deletes the inventory, so that the member can be attached anew.
"""

import re

import pytest
import yaml

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, attached, containers
from tests.cluster.containers import COMPOSE, DOCKER_RUN, IMAGE, LISTEN

pytestmark = pytest.mark.cluster


@pytest.fixture(scope="module")
def docker(tmp_path_factory):
    with containers.lab(tmp_path_factory.mktemp("docker"), "docker") as lab:
        yield lab


@pytest.fixture
def host(docker):
    """Return the lab of one Docker host, without the containers, units and files of an earlier test."""
    attached.remove_local_files(docker)
    execute(
        docker.nodes[0],
        f"systemctl disable --now store; rm -rf {DOCKER_RUN.file} /home/ops/volumes /var/lib/etcdctl-remote; "
        "systemctl daemon-reload; docker ps -aq | xargs -r docker rm -f",
    )
    return docker


def test_a_unit_around_docker_run(host):
    (node,) = host.nodes
    containers.go_through_trouble(host, DOCKER_RUN)
    containers.restart(host)

    # A restore is refused if the next start would use another volume.
    attached.run(host, "backup")  # the one before has data that an undo has replaced
    execute(node, f"sed -i.old 's|-v keys:|-v /srv/other:|' {DOCKER_RUN.file}; systemctl daemon-reload")
    assert "volume" in attached.refused(host, f"restore --from latest --confirm {host.name}").out
    execute(node, f"mv {DOCKER_RUN.file}.old {DOCKER_RUN.file}; systemctl daemon-reload; {DOCKER_RUN.stop}")

    # A stopped member is found and saved.
    attached.remove_local_files(host)
    assert DOCKER_RUN.data in adopting.attach(host).out
    attached.save_stopped(host)


def test_compose(host):
    (node,) = host.nodes
    containers.go_through_trouble(host, COMPOSE)
    # The node is named after the host's address.
    assert list(yaml.safe_load(host.inventory.read_text())["nodes"]) == [node.address]
    containers.restart(host)

    execute(node, COMPOSE.stop)
    attached.run(host, f"recover --node {node.address} --confirm {host.name}")
    assert containers.precious_value(host) == "later"  # the last value that `go_through_trouble` wrote

    execute(node, f"{COMPOSE.stop}; rm -r {COMPOSE.data}/member")
    # An undo has replaced the data of the only backup, so `latest` would refuse. What `recover` moved aside is newer.
    (backup,) = host.inventory.with_name("backups").glob("*.db")
    assert f"`restore --from {backup.name}`" in attached.status(host)["advice"][0]
    assert attached.follow_status(host).startswith(f"restore --from {node.address}:moved-aside.")
    assert containers.precious_value(host) == "later"


def test_the_data_of_a_container_that_is_gone_is_saved(host):
    (node,) = host.nodes
    execute(node, f"install -d -o ops {COMPOSE.data}")
    containers.start(host, COMPOSE)
    containers.etcdctl(host, "put precious kept")
    adopting.attach(host)
    execute(node, "cd /home/ops && docker compose down")
    assert "milvus-etcd" in attached.status(host)["advice"][0]
    backup = attached.save_stopped(host)
    assert "milvus-etcd" in attached.refused(host, f"restore --from {backup} -y").out

    attached.remove_local_files(host)
    # Without the container, a new `attach` must be told where the data is.
    assert "--data-dir" in adopting.inspect_hosts(host, task="attach").err
    adopting.attach(host, "--data-dir", COMPOSE.data)
    backup = attached.save_stopped(host)
    execute(node, "cd /home/ops && docker compose create")
    attached.run(host, f"restore --from {backup} --confirm {host.name}")
    assert containers.precious_value(host) == "kept"


def test_one_of_three_members_without_volumes_is_chosen_and_only_read(host):
    (node,) = host.nodes
    peers = {name: f"http://{name}:2380" for name in ("e1", "e2", "e3")}
    execute(node, "docker network create trio")
    for number, name in enumerate(peers, 1):
        flags = f"{LISTEN} {containers.member_flags(name, peers)}"
        execute(
            node, f"docker run -d --name {name} --network trio -p {number}2379:2379 {IMAGE} /etcd {flags}"
        )
    containers.await_etcd(host)

    refusal = adopting.inspect_hosts(host, task="attach")
    assert refusal.code == exit_codes.REFUSED, refusal
    # Attach again with the flags that the refusal prints.
    choice = re.search(r"`attach [^`]*(--run-by docker:e\d)", refusal.err)[1]
    assert "restore --from latest" in adopting.attach(host, *choice.split()).commands  # the way to a volume
    assert "remove-node" not in attached.run(host, "status").out
    assert attached.ends(host, 0, "backup").json()["drilled"]
    attached.refused(host, "defrag -y", codes="not-managed")

    attached.remove_local_files(host)
    # `--endpoint` chooses a member too: e1, e2 and e3 have the host's ports 12379, 22379 and 32379.
    chosen = adopting.attach(host, "--endpoint", "http://127.0.0.1:22379", "-o", "json").json()
    assert ["e2" in member["run_by"] for member in chosen["members"]] == [True]
