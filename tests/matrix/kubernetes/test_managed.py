"""A deleted namespace comes back beside a real API server and controller manager, on a cluster that we manage.

A `Shop` is one namespace of the control plane, and `identities()` returns the UID and content of each of its objects.
Widget and Gadget are custom resources. `-n` is a dry run.
"""

import re
import shlex
from itertools import cycle, islice

import pytest

from etcdctl_remote.features.lab import nodes as labs
from tests import exit_codes
from tests.cluster import drive
from tests.cluster.control_plane import ControlPlane
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT
from tests.cluster.shop import DEFINITIONS, VOLUMES, Restored, Shop, await_collector, define, until
from tests.lab.fixture_types import NEWEST
from tests.reporting import SUMMARY_LINE

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled, pytest.mark.alone]

BINDING = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"


@pytest.fixture(scope="module")
def lab(lab_for_module):
    lab = lab_for_module(labs.Shape(nodes=1), NEWEST)
    drive.deploy(lab)
    return lab


@pytest.fixture(scope="module")
def plane(lab, tmp_path_factory):
    folder = tmp_path_factory.mktemp("kubernetes")
    drive.must(lab, "certs.issue", "--name", "kube", "--out", str(folder / "etcd"))
    files = {"cafile": "ca.crt", "certfile": "kube.crt", "keyfile": "kube.key"}
    flags = [f"--etcd-{flag}={folder}/etcd/{name}" for flag, name in files.items()]
    with ControlPlane(
        folder, [f"--etcd-servers=https://{lab.nodes[0].address}:2379", *flags]
    ).running() as plane:
        define(plane, "Widget")
        await_collector(plane, "widgets")
        yield plane


def run(lab, command, code=0):
    """Run a task, assert its exit code, and return all its output."""
    done = drive.run(lab, *shlex.split(command))
    print(f"$ {command}\n{done}")  # shown if the test then fails
    assert done.code == code, done
    return done.out + done.err


def has_line(output, *values):
    return any(drive.lines_with(output, *values))


def advised_restore(output):
    """Return the last `restore` command that the output advises."""
    return re.findall("`(restore [^`]+)`", output)[-1]


def test_a_terminating_namespace_is_refused_and_the_history_has_it(lab, plane):
    shop = Shop(plane, "stuck").create()
    shop.add_custom("Widget", "held", finalizers=["example.com/hold"])
    shop.add("configmaps", "settings")
    run(lab, "backup")
    plane.ask("DELETE", shop.path())
    until(lambda: "example.com/hold" in str(shop.get()["status"]), "the deletion waits")

    output = run(lab, "restore --from latest --namespace stuck -y -o json", exit_codes.REFUSED)
    assert "namespace-terminating" in output
    assert has_line(output, "example.com/hold", "Widget/held")
    output = run(lab, "restore --from latest --prefix /registry/ -n")
    assert has_line(output, "warning:", "stuck", "example.com/hold")

    # Let the deletion finish. At this revision the namespace was already terminating, so the task advises another command.
    revision = shop.get()["metadata"]["resourceVersion"]
    plane.ask("PATCH", shop.path("widgets", "held"), {"metadata": {"finalizers": None}})
    shop.await_gone()
    command = advised_restore(run(lab, f"restore --revision {revision} --namespace stuck", exit_codes.USAGE))
    assert has_line(run(lab, f"{command} -n"), "2 ConfigMaps", "1 Namespace", "1 ServiceAccount", "1 Widget")


def test_what_cannot_come_back_is_named_and_what_was_made_by_hand_stays(lab, plane):
    define(plane, "Gadget")
    shop = Shop(plane, "cafe").create()
    shop.add_service("port", node_port=30080)
    address = shop.add_service("address")["spec"]["clusterIP"]
    shop.add_custom("Gadget", "mill")
    shop.add_claim("data")
    shop.add("configmaps", "settings", data={"from": "backup"})
    shop.add_deployment("web")
    run(lab, "backup")
    shop.delete()
    run(lab, "backup")

    # The latest backup lacks the namespace, so the task advises an older one.
    assert "cafe" in run(lab, "restore --from latest --namespace caffe", exit_codes.USAGE)
    command = advised_restore(run(lab, "restore --from latest --namespace cafe", exit_codes.USAGE))

    # Put obstacles in the way: other Services take the port and the address, and Gadget's definition and the volume are
    # deleted. The namespace and one ConfigMap are created again by hand.
    default = Shop(plane, "default")
    default.add_service("a", node_port=30080)
    default.add_service("b", clusterIP=address)
    for path in (f"{DEFINITIONS}/gadgets.example.com", f"{VOLUMES}/cafe-data"):
        plane.ask("DELETE", path)
        until(lambda path=path: not plane.exists(path), path)
    shop.create().add("configmaps", "settings", data={"from": "hand"})
    by_hand = shop.identities()

    output = run(lab, f"{command} -y", exit_codes.FAILED)
    assert has_line(output, "default/a", "30080")
    assert has_line(output, "default/b", address)
    assert has_line(output, "PersistentVolumeClaim", "Lost", "cafe-data")
    assert has_line(output, "Service/address", "Service/port", "Gadget/mill")  # these are left out
    assert {name: shop.identities()[name] for name in by_hand} == by_hand
    assert shop.get("services")["items"] == []
    assert plane.exists(shop.path("deployments", "web"))

    # Without the obstacles, the same command restores the rest.
    for name in "ab":
        plane.ask("DELETE", default.path("services", name))
    define(plane, "Gadget")
    run(lab, f"{command} -y")
    assert shop.get("services", "address")["spec"]["clusterIP"] == address
    assert plane.exists(shop.path("gadgets", "mill"))


def test_the_whole_registry_comes_back_with_warnings(lab, plane):
    shop = Shop(plane, "old").create()
    shop.add_claim("data")
    shop.add_deployment("web", replicas=1)
    shop.add_service("web")
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"}
    plane.ask("POST", BINDING, {"metadata": {"name": "revoked"}, "roleRef": role})
    until(lambda: shop.get("pods")["items"], "a Pod")
    before = shop.identities()
    run(lab, "backup")
    shop.delete()
    plane.ask("DELETE", f"{BINDING}/revoked")
    plane.ask("DELETE", f"{VOLUMES}/old-data")
    until(lambda: not plane.exists(f"{VOLUMES}/old-data"), "the volume is gone")

    output = run(lab, "restore --from latest --prefix /registry/persistentvolumes/ -n")
    assert has_line(output, "warning:", "old-data")  # it has no claim
    output = run(lab, "restore --from latest --prefix /registry/ -y", exit_codes.REFUSED)
    assert "--allow lets-in" in output
    output = run(lab, f"restore --from latest --prefix /registry/ --confirm {lab.name} --allow lets-in")
    assert has_line(output, "warning:", "ClusterRoleBinding/revoked")
    assert shop.identities() == before
    assert plane.ask("GET", f"{VOLUMES}/old-data")["status"]["phase"] == "Bound"


def test_600_objects_with_owners_survive_five_restores_and_a_killed_one(lab, plane, record_property):
    """Two namespaces take turns, so that one is restored during the 90 s in which the other must stay unchanged."""
    shops = [Shop(plane, name).create().fill() for name in ("shop", "mall")]
    run(lab, "backup")
    original = {shop.name: shop.identities() for shop in shops}
    previous = None
    for number, shop in enumerate(islice(cycle(shops), 6), 1):
        command = f"restore --from latest --namespace {shop.name} -y"
        shop.delete()
        if number == 6:
            # Kill the run when half of its first step's bytes are sent.
            assert (
                drive.run(lab, "any", "0", "halfway", *command.split(), program=PROGRAM_KILLED_AT).code
                == KILLED
            )
            assert 100 < len(shop.identities()) < len(original[shop.name]) - 100  # only a part is back
        output = run(lab, command)
        # `fill` creates two Jobs: `migrate` is unfinished, and `seed` is finished.
        assert has_line(output, "warning:", "Job", "migrate")
        assert not has_line(output, "warning:", "Job", "seed")
        assert "Lost" not in output
        restored = Restored(shop, original[shop.name], output)
        # `assert_stays` waits until 90 s after that restore, and asserts that the controllers have kept its objects.
        if previous:
            record_property(SUMMARY_LINE, f"run {number - 1}: {previous.assert_stays()}")
        previous = restored
    record_property(SUMMARY_LINE, f"run 6, after a kill: {previous.assert_stays()}")
