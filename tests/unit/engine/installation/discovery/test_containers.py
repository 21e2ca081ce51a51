"""Who starts a member in a container, and where its files lie. The tests read made-up output of a host's scan.

`process`, `unit` and `container` each make up a part of a scan's output, and `+` joins the parts. By default the unit
is store.service, and the container is `store`, with /srv/store mounted at /d, its data directory. Both are stopped
unless they get a `pid`. `candidates` lists every etcd in the output, and `find` picks the member of n1. The arguments
`run_by` and `data_dir` of `find` are what the inventory remembers. A *runner* is what starts an etcd.
`owners_only` returns the reason why only the owner of the installation may restart a member, or None if we may.
"""

import pytest

from etcdctl_remote.errors import Refused
from etcdctl_remote.features.attach.installation.owners_only import owners_only

from .scans import ETCD_PID, candidates, container, find, process, unit

WRAPPER_PID = 5  # a unit's main process that is not etcd, but `docker` or a script
ANONYMOUS = "a" * 64  # Docker names an anonymous volume with 64 hex digits
# Each line is NAME|DRIVER|MOUNTPOINT|TYPE|DEVICE.
VOLUMES = f"""@@volumes docker
keys|local|/volumes/keys||
bound|local|/volumes/bound|none|/disk
remote|local|/volumes/remote|nfs|:/export
{ANONYMOUS}|local|/volumes/anonymous||
"""
DOCKER_RUN = "/usr/bin/docker run --rm --name store -v /srv/store:/d etcd:v3.5.21 etcd --data-dir /d"
COMPOSE_LABELS = {"com.docker.compose.project.working_dir": "/app"}


def volume(name):
    """Return a container's `Mounts`, with this one of the `VOLUMES` at /d."""
    return [{"Type": "volume", "Name": name, "Destination": "/d"}]


@pytest.mark.parametrize(
    # `options` follow `docker run`, and `data` is the data directory on the host. The unit's environment file has
    # ETCD_DATA_DIR=/d/file, which counts only if an option passes it on.
    ("options", "data"),
    [
        ("-v /srv/q/:/d/:Z --rm etcd etcd --data-dir /d/a", "/srv/q/a"),
        ("--name etcd --volume=keys:/d -e ETCD_DATA_DIR=/d -it coreos/etcd", "/volumes/keys"),
        ("--mount type=volume,src=bound,dst=/d --env-file /etc/default/etcd etcd", "/disk/file"),
        ("--health-cmd etcdctl endpoint health -v /q:/d -e ETCD_DATA_DIR etcd", "/q/file"),
        ("-v /q:/bitnami/etcd bitnami/etcd:3.5", "/q/data"),
    ],
)
def test_the_data_of_a_stopped_unit_is_where_its_command_mounts_it(options, data):
    etcd = find(unit(f"/usr/bin/docker run {options}", variables="ETCD_DATA_DIR=/d/file") + VOLUMES)
    assert etcd.data == data
    assert owners_only("n1", etcd) is None


@pytest.mark.parametrize(
    # The unit's `command`, the `script` that this command runs, and the runner that is found.
    ("command", "script", "run_by"),
    [
        pytest.param(DOCKER_RUN, "", "store.service", id="run by name"),
        pytest.param(DOCKER_RUN.replace("--name store ", ""), "", "store.service", id="run without a name"),
        pytest.param("/usr/local/bin/etcd", f'{DOCKER_RUN} "$@"', "store.service", id="run in a script"),
        pytest.param("/usr/bin/docker start -a store", "", "store.service", id="start attached"),
        pytest.param(
            "/usr/bin/docker compose -f /app/compose.yml up",
            "",
            "store.service",
            id="compose in the foreground",
        ),
        pytest.param(
            "/usr/bin/docker compose -f /app/compose.yml up -d", "", "docker:store", id="compose detached"
        ),
        pytest.param(
            "/usr/bin/docker compose --project-directory /app up",
            "",
            "store.service",
            id="compose by directory",
        ),
        pytest.param("/bin/sh -c cd /app && docker compose up", "", "store.service", id="compose after cd"),
        pytest.param(
            "/usr/bin/docker run etcd etcd grpc-proxy start --data-dir /p", "", "docker:store", id="a proxy"
        ),
        pytest.param("/usr/bin/docker run --link store app", "", "docker:store", id="another application"),
        pytest.param(
            "/usr/bin/docker run -v /srv/store:/d etcd etcdutl defrag --data-dir /d",
            "",
            "docker:store",
            id="a tool on the same data",
        ),
    ],
)
def test_only_the_unit_that_would_start_a_container_again_runs_it(command, script, run_by):
    (etcd,) = candidates(
        container(pid=ETCD_PID, labels=COMPOSE_LABELS) + unit(command, pid=WRAPPER_PID, script=script)
    )
    assert etcd.runner.key == run_by
    assert etcd.differs_from_unit == ()


def test_a_container_that_runs_beside_its_stopped_unit_was_started_by_hand():
    output = container(pid=ETCD_PID) + unit(DOCKER_RUN)
    assert find(output, run_by="store.service", data_dir="/srv/store").pid == ETCD_PID


def test_an_edited_unit_would_start_with_other_data():
    edited = DOCKER_RUN.replace("/srv/store", "/new")
    # A running container is compared with its unit. For a stopped one, the unit decides.
    assert find(container(pid=ETCD_PID) + unit(edited, pid=WRAPPER_PID)).differs_from_unit == ("volume",)
    assert find(container() + unit(edited)).data == "/new"


def test_the_inventory_tells_what_the_variables_of_a_script_hide():
    """The script mounts $BASE/store, and the scan cannot know the value of BASE."""
    output = unit("/usr/local/bin/etcd", script=DOCKER_RUN.replace("/srv", "$BASE"))
    assert not find(output).has_volume
    etcd = find(output, run_by="store.service", data_dir="/srv/store")
    assert etcd.data == "/srv/store"
    assert etcd.data_from_inventory


# For each case: the scan's output, and words of the reason why only the owner may restart the member.
REASONS = {
    "no mount": (container(pid=ETCD_PID, Mounts=[]), "no volume"),
    "nfs": (container(Mounts=volume("remote")), "no volume"),
    "anonymous": (
        container(pid=ETCD_PID, Mounts=volume(ANONYMOUS)) + unit(DOCKER_RUN, pid=WRAPPER_PID),
        "no volume",
    ),
    "other engine": (unit("/usr/bin/nerdctl run -v /q:/d etcd etcd --data-dir /d"), "no volume"),
    "own mounts": (process("etcd", own_mounts="yes") + unit("/usr/bin/etcd", pid=ETCD_PID), "no volume"),
    "--rm": (container(pid=ETCD_PID, HostConfig={"AutoRemove": True}), "delete its container"),
    "down -v": (
        container(pid=ETCD_PID, labels=COMPOSE_LABELS)
        + unit(
            "docker compose up",
            pid=WRAPPER_PID,
            shown="WorkingDirectory=/app\nExecStop=docker compose down -v",
        ),
        "deletes volumes",
    ),
    "down -v in a script": (
        container(pid=ETCD_PID)
        + unit("/run.sh", pid=WRAPPER_PID, script=f"docker compose down -v\n{DOCKER_RUN}"),
        "deletes",
    ),
    "variables": (
        container(pid=ETCD_PID) + unit("/run.sh", pid=WRAPPER_PID, script="docker run --name $NAME $IMAGE"),
        "may start it",
    ),
    "unknown project": (
        container(pid=ETCD_PID, labels=COMPOSE_LABELS)
        + unit("/run.sh", pid=WRAPPER_PID, script="docker compose up"),
        "may start it",
    ),
    "RKE1": (container(labels={"io.rancher.rke.container.name": "etcd"}), "RKE1"),
}


@pytest.mark.parametrize("case", REASONS)
def test_a_member_that_might_not_come_back_with_its_data_is_left_to_its_owner(case):
    output, reason = REASONS[case]
    assert reason in owners_only("n1", find(output + VOLUMES)).reason


def test_an_inline_script_is_read_from_the_call_of_etcd():
    script = "# don't fail\nmkdir -p /d/a && exec etcd --data-dir '/d/a'"
    # The apostrophe in the comment would break a parser that splits the whole script into words.
    assert find(container(Path="sh", Args=["-c", script])).data == "/srv/store/a"


def test_old_data_is_not_taken_while_a_member_of_that_name_runs_in_a_container():
    running = container(command="etcd --name n1 --data-dir /d", pid=ETCD_PID)
    output = running + unit("/usr/bin/etcd --data-dir /old")
    with pytest.raises(Refused, match="one with its name runs"):
        find(output, run_by="store.service", data_dir="/old")


def test_a_plain_unit_may_start_a_container_beside_etcd():
    output = process("etcd", "--data-dir=/d") + unit("/run.sh", pid=ETCD_PID, script="docker start exporter")
    assert find(output).data == "/d"


def test_the_name_of_a_container_leads_to_the_unit_around_it():
    output = container(pid=ETCD_PID) + unit(DOCKER_RUN, pid=WRAPPER_PID)
    assert find(output, run_by="docker:store").runner.key == "store.service"


@pytest.mark.parametrize(
    ("image", "members", "erases"),
    [("bitnami/etcd", "a=x,b=y", True), ("bitnami/etcd", "a=x", False), ("coreos/etcd", "a=x,b=y", False)],
)
def test_only_bitnamis_start_of_one_of_several_members_erases(image, members, erases):
    """Bitnami's start script may delete the data directory if `initial-cluster` has several members."""
    options = f"-v /q:/bitnami/etcd -e ETCD_INITIAL_CLUSTER={members}"
    assert find(unit(f"/usr/bin/docker run {options} {image}")).start_erases is erases
