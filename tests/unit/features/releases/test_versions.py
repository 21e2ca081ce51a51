"""`versions` reports the observed members, and how to leave a release with known bugs.

An *advisory* is a known bug in the built-in list. A *hit* is an advisory with the nodes that it affects.
`deploy_release(version)` deploys three simulated members, and `world.releases.runs` has the release of each.
"""

import re
from dataclasses import replace
from datetime import date

import pytest

from etcdctl_remote.desired.etcd import advisories
from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.errors import ConnectionLost, Refused, Unreachable
from etcdctl_remote.features.releases import upgrade
from etcdctl_remote.features.releases.newer_patches import PublishedPatches
from etcdctl_remote.features.releases.versions import look_up_versions
from etcdctl_remote.features.releases.views import versions_document, versions_table
from etcdctl_remote.observed.state import HostState
from tests.simulation.cluster import World
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import Deployment, DeploymentFactory
from tests.simulation.fake_hosts import CannedHost, cluster_spec, fake_session
from tests.simulation.machine import Machine
from tests.simulation.releases import reload_inventory

TO_FIX_ALL = "to fix all advisories that have a fix: "
SITE = PublishedPatches("https://mirror.example")  # a release site that has no newer patch


def test_report_lists_advisories_and_the_upgrade_commands(deploy_release: DeploymentFactory) -> None:
    deployment = deploy_release("3.4.23")
    report = look_up_versions(deployment.session())
    assert {node.name: node.runs for node in report.nodes} == dict.fromkeys(
        ("n1", "n2", "n3"), Version(3, 4, 23)
    )
    assert report.advice == (
        "to fix known security holes: `upgrade --to 3.5.37`",
        f"{TO_FIX_ALL}`upgrade --to 3.7.5`, which goes through 3.5.37, 3.6.18",
    )
    assert any(hit.advisory.security for hit in report.hits)
    document = versions_document(report, SITE)
    assert document["newest"] == {"3.4": "3.4.45", "3.5": "3.5.37", "3.6": "3.6.18", "3.7": "3.7.5"}
    assert "CVE-2026-73500" in str(versions_table(report, SITE))

    # After the advised upgrade, only the problem without a fix is left.
    consent = unattended_consent(deployment.shown, dry_run=False, confirm=deployment.cluster.name)
    upgrade.upgrade(reload_inventory(deployment).session(), consent, upgrade.UpgradeRequest(Version(3, 7, 5)))
    after = look_up_versions(reload_inventory(deployment).session())
    assert ([hit.advisory.fixed for hit in after.hits], after.advice) == ([()], ())


@pytest.mark.parametrize(
    ("running", "advice"),
    [
        (("3.6.18", "3.6.18", "3.6.18"), f"{TO_FIX_ALL}`upgrade --to 3.7.5`"),
        (("3.6.18", "3.7.5", "3.7.5"), f"{TO_FIX_ALL}`upgrade --to 3.7.5`"),
        (("3.5.37", "3.5.37", "3.5.37"), f"{TO_FIX_ALL}`upgrade --to 3.7.5`, which goes through 3.6.18"),
    ],
)
def test_advisory_fixed_only_in_the_next_minor_version_gets_advice(
    deploy_release: DeploymentFactory, running: tuple[str, ...], advice: str
) -> None:
    deployment = deploy_release(running[0])
    deployment.world.releases.runs = dict(
        zip(deployment.world.releases.runs, map(Version.parse, running), strict=True)
    )
    report = look_up_versions(deployment.session())
    assert [hit.advisory.name for hit in report.hits] == ["#23150", "#18667"]
    assert report.advice[-1] == advice


@pytest.mark.parametrize(
    ("start", "target", "commands"),
    [
        ("3.6.18", "3.7.5", "run `upgrade --to 3.7.5`, or `downgrade --to 3.6`"),
        ("3.6.12", "3.7.0", "run `upgrade --to 3.7.0`, or `downgrade --to 3.6`"),
        ("3.6.12", "3.6.13", "run `upgrade --to 3.6.13`, or `downgrade --to 3.6.12`"),
    ],
)
def test_paused_upgrade_is_reported_with_advice_to_continue(
    deploy_release: DeploymentFactory, start: str, target: str, commands: str
) -> None:
    deployment = deploy_release(start)
    consent = unattended_consent(deployment.shown, confirm="demo")
    upgrade.upgrade(deployment.session(), consent, upgrade.UpgradeRequest(Version.parse(target), pause=True))
    first, *others = look_up_versions(reload_inventory(deployment).session()).advice
    assert first == (
        f"the inventory asks for {start}, but members run {start} and {target}: "
        f"{commands} to bring all members to one version"
    )
    assert not [line for line in others if "downgrade" in line]
    with pytest.raises(Refused, match=re.escape(f"{commands} to bring all members to one version")):
        deployment.deploy()


def test_unknown_minor_version_is_reported_as_unknown(deploy_release: DeploymentFactory) -> None:
    deployment = deploy_release("3.7.5")
    deployment.world.releases.runs["n2"] = Version(3, 8, 0)
    assert look_up_versions(deployment.session()).advice[-1] == (
        "etcdctl-remote does not know the minor version of etcd 3.8.0; a newer etcdctl-remote may"
    )


@pytest.mark.parametrize("all_of_them", [False, True])
def test_release_candidate_is_shown_with_its_raw_version(
    deploy_release: DeploymentFactory, all_of_them: bool
) -> None:
    deployment = deploy_release("3.6.18")
    candidate = "3.7.0-rc.1"
    names = ("n1", "n2", "n3") if all_of_them else ("n2",)
    original = deployment.world.observe_host  # builds the simulator's observation of one machine

    def observe_host(machine: Machine, dialled: bool) -> HostState:
        host = original(machine, dialled)
        assert host.endpoint
        return (
            replace(host, endpoint=replace(host.endpoint, version=candidate)) if host.node in names else host
        )

    deployment.world.observe_host = observe_host  # type: ignore[method-assign]
    report = look_up_versions(deployment.session())
    # A version that is no release has no `runs`. Its text is in `unreleased`.
    assert [node.unreleased for node in report.nodes if node.runs is None] == [candidate] * len(names)
    assert [line.partition(",")[0] for line in report.advice] == [
        f"{name} runs etcd {candidate}" for name in names
    ]
    assert not {name for hit in report.hits for name in hit.nodes}.intersection(names)
    document = versions_document(report, SITE)["nodes"]
    assert isinstance(document, list)
    assert [node["runs"] for node in document if node["node"] in names] == [candidate] * len(names)
    assert candidate in str(versions_table(report, SITE))

    # An upgrade refuses those members.
    consent = unattended_consent(deployment.shown, dry_run=True)
    with pytest.raises(Refused) as caught:
        upgrade.upgrade(
            reload_inventory(deployment).session(), consent, upgrade.UpgradeRequest(Version(3, 7, 5))
        )
    assert set(caught.value.hosts) == set(names)


@pytest.mark.parametrize("lost", [False, True], ids=["no login", "connection lost"])
def test_versions_fails_as_unreachable_if_no_host_is_seen(lost: bool) -> None:
    # The key "" matches every command.
    hosts = [CannedHost(f"n{i}", {"": ConnectionLost(f"n{i}: the link broke")}) for i in (1, 2, 3)]
    gone = {f"n{i}": Unreachable(f"n{i}: no route to host", "is it up?") for i in (1, 2, 3)}
    session = (
        fake_session(*hosts, spec=cluster_spec(size=3))
        if lost
        else fake_session(unreachable=gone, spec=cluster_spec(size=3))
    )
    with pytest.raises(Unreachable) as caught:
        look_up_versions(session)
    assert sorted(caught.value.hosts) == ["n1", "n2", "n3"]


def test_unreachable_node_is_listed_in_no_advisory() -> None:
    deployment = Deployment(
        cluster_spec(size=3), World({name: Machine(name, "") for name in ("n1", "n2", "n3")})
    )
    deployment.lose("n2")
    report = look_up_versions(deployment.session())
    assert not any(node.runs for node in report.nodes)
    assert {name for hit in report.hits for name in hit.nodes} == {"n1", "n3"}
    assert [node.error for node in report.nodes] == ["", "no route to host", ""]
    assert report.advice == (), "no member is seen to run, but one may run on n2"

    # All hosts are reachable, and no member runs.
    stopped = Deployment(
        cluster_spec(size=3), World({name: Machine(name, "") for name in ("n1", "n2", "n3")})
    )
    assert look_up_versions(stopped.session()).advice[-1] == (
        f"{TO_FIX_ALL}set `version` to 3.7.5 in the inventory (no member runs)"
    )


# `clean` says whether the report may claim that no advisory applies. The built-in list ends at 3.7.5.
@pytest.mark.parametrize(("runs", "clean"), [("3.7.5", True), ("3.7.6", False), ("3.8.0", False)])
def test_a_version_newer_than_the_table_is_never_called_clean(
    deploy_release: DeploymentFactory, runs: str, clean: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(advisories, "ADVISORIES", ())
    deployment = deploy_release("3.7.5")
    deployment.world.releases.runs["n2"] = Version.parse(runs)
    report = look_up_versions(deployment.session())
    text = str(versions_table(report, SITE))
    document = versions_document(report, SITE)
    assert ("no advisory" in text) is clean
    assert (f"etcd {runs} is newer than the built-in list" in text) is not clean
    assert document["newer_than_table"] == ([] if clean else [runs])
    assert f"list of {date.fromisoformat(str(document['table_date']))}" in text


def test_the_answer_of_the_release_site_is_shown(deploy_release: DeploymentFactory) -> None:
    report = look_up_versions(deploy_release("3.7.5").session())
    assert "no newer patch was found at https://mirror.example" in str(versions_table(report, SITE))

    partly_answered = replace(SITE, newer=(Version(3, 7, 7),), error="the server answered 503")
    assert versions_document(report, partly_answered)["published"] == {
        "url": SITE.url,
        "newer": {"3.7": "3.7.7"},
        "error": "the server answered 503",
    }
    assert "has etcd 3.7.7" in str(versions_table(report, partly_answered))
    text = str(versions_table(report, replace(partly_answered, newer=())))
    assert "cannot tell whether newer patches exist: the server answered 503" in text
    assert "no newer patch" not in text
