"""Which hosts run a trial start of new settings.

In a *trial start*, a temporary etcd shows that it accepts the new settings, before any member is touched. A
`CannedHost` runs nothing, and records the commands in `asked`.
"""

from collections.abc import Callable
from dataclasses import replace

import pytest

from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.trials.new_settings import refuse_unstartable, trial_starts
from etcdctl_remote.observed.host.file_state import PathState
from tests.simulation.builders import with_host_fields
from tests.simulation.deployment import Deployment
from tests.simulation.fake_hosts import CannedHost, fake_session


def test_trial_start_skips_a_host_without_the_etcd_user(make_deployment: Callable[..., Deployment]) -> None:
    """Purging a package deletes the user. No trial can run as that user, and `replace-node` creates it again."""
    deployment = make_deployment()
    state = deployment.world.observe({})
    hosts = {
        name: replace(host, releases=frozenset({"3.6.14"}), user_exists=name != "n3")
        for name, host in state.hosts.items()
    }
    desired = DesiredState(deployment.cluster, deployment.session().certs.prepare(), {})
    canned_hosts = [CannedHost(name) for name in hosts]
    assert str(deployment.cluster.version) == "3.6.14"
    refuse_unstartable(fake_session(*canned_hosts), desired, replace(state, hosts=hosts), ["n2", "n3"])
    # n2 tries its own settings. Those of n3 are tried on n1, the first host that has the user.
    assert {host.name: len(host.asked) for host in canned_hosts} == {"n1": 1, "n2": 1, "n3": 0}


def test_trial_unit_tolerates_directories_not_yet_created(make_deployment: Callable[..., Deployment]) -> None:
    """`restore` tries the unit before our directories exist, so those are optional. A mistyped one stays required."""
    deployment = make_deployment()
    cluster = replace(deployment.cluster, service={"ReadOnlyPaths": ("/etc/etcd /srv/mistyped",)})
    desired = DesiredState(cluster, deployment.session().certs.prepare(), {})
    state = deployment.world.observe({})
    step = next(trial_starts(desired, state, ["n1"]))
    assert "\nReadWritePaths=-/var/lib/etcd\n" in step.unit  # with "-", systemd ignores a missing path
    assert "\nReadOnlyPaths=-/etc/etcd /srv/mistyped\n" in step.unit


def test_trial_start_does_not_write_to_a_data_directory_owned_by_root(
    make_deployment: Callable[..., Deployment],
) -> None:
    deployment = make_deployment()
    desired = DesiredState(deployment.cluster, deployment.session().certs.prepare(), {})
    state = deployment.world.observe({})
    # `writes` lists the paths that the trial must be able to write to. A directory ends in `/.`.
    assert "/var/lib/etcd/." in next(trial_starts(desired, state, ["n1"])).writes

    paths = {**state.hosts["n1"].paths, "/var/lib/etcd": PathState("directory", 0o755, "root", "root")}
    state = with_host_fields(state, "n1", paths=paths)
    assert next(trial_starts(desired, state, ["n1"])).writes == ()


@pytest.mark.parametrize(
    ("closed", "entered"),
    [("", "/etc/etcd/pki"), ("/etc/etcd/pki", "/etc/etcd"), ("/etc/etcd", "/")],
)
def test_trial_start_enters_the_directory_of_certificates_unless_it_needs_a_repair(
    make_deployment, closed, entered
):
    """The trial may have its own copy of new certificates, and would then miss that the unit hides the real ones."""
    deployment = make_deployment()
    desired = DesiredState(deployment.cluster, deployment.session().certs.prepare(), {})
    state = deployment.world.observe()
    paths = {**state.hosts["n1"].paths, closed: PathState("directory", 0o700, "root", "root")}
    state = with_host_fields(state, "n1", paths=paths)
    assert next(trial_starts(desired, state, ["n1"])).enters == entered
