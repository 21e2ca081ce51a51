"""A CA replacement waits for applications, and names the commands that update their certificates.

A replacement has three states: (1) `TRUST_BOTH`, in which the members trust both CAs; (2) `NEW_LEAVES`, in which they use
certificates of the new CA; and (3) only the new CA is trusted. An application is *locked out* unless it gets both CAs
before state 2, and a new certificate before state 3. `before-leaves` and `before-drop` pause at those two points.

`ca_state` is None once no replacement is under way. A `Person` answers the questions; without one there is no terminal.
"""

import os
import re
import shlex
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.engine.session.consent import Declined
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.features.certificates.export import export
from etcdctl_remote.features.certificates.issue import issue
from etcdctl_remote.local.shared_files import ExistingFile
from etcdctl_remote.pki import authority
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.clients.delivery import deliveries, holders
from etcdctl_remote.pki.crl import Revoked, revoke
from etcdctl_remote.pki.generation import State
from etcdctl_remote.values.dangers import circumstances
from tests import exit_codes
from tests.simulation.consent import Person
from tests.simulation.deployment import Deployment, DeploymentFactory, ca_state
from tests.unit.features.certificates.application_trust import BOTH_WAYS, mutual_trust
from tests.unit.pki import openssl

OTHER_USER = 54321  # a UID and GID


def issue_certificate(deployment: Deployment, out: Path | str = "", **options: Any) -> None:
    issue(deployment.cluster, IssueOptions(**options, out=str(out)), datetime.now(UTC))


def advised_commands(deployment: Deployment, **options: Any) -> list[str]:
    """Run a CA replacement that must stop for applications, and return the commands that it names."""
    with pytest.raises(Refused) as caught:
        deployment.replace_ca(**options)
    return re.findall(r"`(certs\.[^`]+)`", caught.value.hint)


def run_commands(deployment: Deployment, *commands: str) -> None:
    """Run commands as they were printed. Each is a task and pairs of `--flag value`."""
    for command in commands:
        task, *words = shlex.split(command)
        flags = dict(zip([word.removeprefix("--") for word in words[::2]], words[1::2], strict=True))
        out = flags.pop("out")
        now = datetime.now(UTC)
        if task == "certs.export":
            export(deployment.cluster, IssueOptions(out=out, **flags), now)
        else:
            days = int(flags.pop("days", "0"))
            issue(deployment.cluster, IssueOptions(**flags, days=days, out=out), now)


def test_ca_replacement_waits_twice_for_applications_to_be_updated(
    make_deployment: DeploymentFactory, tmp_path: Path
) -> None:
    deployment = make_deployment()
    out = tmp_path / "sql"
    issue_certificate(deployment, out, kind="patroni", days=30)
    before = deployment.stored_certificates.credentials

    for reached, command in (
        (State.TRUST_BOTH, f"certs.export --name patroni --out {out}"),
        (State.NEW_LEAVES, f"certs.issue --name patroni --kind patroni --days 30 --out {out}"),
    ):
        for _ in range(2):  # a rerun gets no further until the application is updated
            assert advised_commands(deployment) == [command]
            assert ca_state(deployment) is reached
            assert mutual_trust(deployment, out, "patroni") == BOTH_WAYS
        run_commands(deployment, command)
        assert mutual_trust(deployment, out, "patroni") == BOTH_WAYS

    assert deployment.stored_certificates.credentials != before
    deployment.replace_ca()
    assert ca_state(deployment) is None
    assert mutual_trust(deployment, out, "patroni") == BOTH_WAYS
    deployment.assert_never_disrupted()
    deployment.assert_converged()


def test_pause_message_names_the_next_command_for_applications(
    make_deployment: DeploymentFactory, tmp_path: Path
) -> None:
    deployment = make_deployment()
    out = tmp_path / "sql"
    issue_certificate(deployment, out, kind="patroni", days=30)
    deployment.replace_ca(pause="before-leaves")
    assert f"`certs.export --name patroni --out {out}`" in deployment.messages[-1]
    run_commands(deployment, f"certs.export --name patroni --out {out}")
    deployment.replace_ca(pause="before-drop")
    assert f"`certs.issue --name patroni --kind patroni --days 30 --out {out}`" in deployment.messages[-1]


def test_plan_ends_at_the_state_that_waits_for_applications(
    make_deployment: DeploymentFactory, tmp_path: Path
) -> None:
    deployment = make_deployment()
    issue_certificate(deployment, tmp_path / "sql", kind="patroni")
    plan = deployment.replace_ca(dry_run=True)
    assert plan.title.endswith("up to state 1 of 3, trust both CAs")
    assert {stage.title.partition(":")[0] for stage in plan.stages} == {"State 1 of 3, trust both CAs"}
    assert "this run stops with exit code 4 after state 1 of 3" in plan.note_texts[-1]
    assert any(
        "after state 2 and before the last state, issue new certificates for: patroni (serial" in note
        for note in plan.note_texts
    )


def test_without_a_terminal_a_lockout_keeps_its_exit_code_and_json_code(
    make_deployment: DeploymentFactory, tmp_path: Path
) -> None:
    deployment = make_deployment()
    issue_certificate(deployment, tmp_path / "sql", kind="patroni")
    # The first run reaches state 1. A rerun is refused in the same way, also with the cluster's name.
    for confirm in ("demo", "", "demo"):
        with pytest.raises(Refused, match="The next state would lock out patroni") as caught:
            deployment.replace_ca(confirm=confirm)
        assert (caught.value.exit_code, caught.value.code) == (exit_codes.REFUSED, "refused")
        assert "--allow locks-out" in caught.value.hint
        assert ca_state(deployment) is State.TRUST_BOTH
    assert circumstances(deployment.replace_ca(dry_run=True).dangers) == ("locks-out",)


@pytest.mark.slow
def test_a_person_confirms_each_lockout_after_a_run_has_stopped_before_it(
    make_deployment: DeploymentFactory, tmp_path: Path
) -> None:
    deployment = make_deployment()
    issue_certificate(deployment, tmp_path / "sql", kind="patroni")
    for reached, why in ((State.TRUST_BOTH, "does not trust"), (State.NEW_LEAVES, "has a certificate from")):
        # The run that reaches this state stops, and offers no way around the application.
        with pytest.raises(Refused, match="The next state would lock out") as stopped:
            deployment.replace_ca(asker=Person())
        assert "--confirm" not in stopped.value.hint

        # The next run asks, and shows the lockout as a danger.
        with pytest.raises(Declined):
            deployment.replace_ca(asker=Person(agrees=False))
        assert ca_state(deployment) is reached
        offered = deployment.shown[-1]
        (danger,) = offered.dangers
        assert danger.startswith(f"will be locked out: patroni ({why}")
        assert any(note.startswith("the safe way: run `certs.") for note in offered.note_texts)
        assert deployment.replace_ca(asker=Person(), dry_run=True).dangers == (danger,)

    deployment.replace_ca(asker=Person())
    assert ca_state(deployment) is None


def test_confirmed_lockout_does_not_cover_an_application_that_appears_later(
    make_deployment: DeploymentFactory, tmp_path: Path
) -> None:
    class InterruptedPerson(Person):
        """An operator during whose answer another application's folder appears."""

        def confirm_by_name(self, cluster: str, cost: str) -> bool:
            late.rename(tmp_path / "billing")
            return True

    deployment = make_deployment()
    issue_certificate(deployment, tmp_path / "sql", kind="patroni")
    # The name billing has two folders. One is updated below, and the other is hidden until the question is answered.
    for folder in ("billing", "updated"):
        issue_certificate(deployment, tmp_path / folder, name="billing")
    late = (tmp_path / "billing").rename(tmp_path / "away")
    advised_commands(deployment)  # reaches state 1
    run_commands(deployment, f"certs.export --name billing --out {tmp_path / 'updated'}")

    with pytest.raises(Refused, match=r"would lock out .*billing"):
        deployment.replace_ca(asker=InterruptedPerson())
    assert ca_state(deployment) is State.TRUST_BOTH


@pytest.mark.parametrize("begun", [False, True])
def test_allowing_lockouts_continues_without_waiting_for_applications(
    make_deployment: DeploymentFactory, tmp_path: Path, begun: bool
) -> None:
    deployment = make_deployment()
    issue_certificate(deployment, tmp_path / "sql", kind="patroni")
    if begun:
        advised_commands(deployment)  # reaches state 1
    with pytest.raises(UsageError, match="--confirm prod is not the cluster's name"):
        deployment.replace_ca(confirm="prod")
    plan = deployment.replace_ca(confirm="demo", allow="locks-out")
    # One note for the lockout by state 2, and one for that by state 3.
    assert len([note for note in plan.note_texts if note.startswith("will be locked out: patroni (")]) == 2
    assert not any("this run stops" in note for note in plan.note_texts)
    assert ca_state(deployment) is None


def test_no_wait_for_a_peer_ca_or_expired_or_revoked_certificates(
    make_deployment: DeploymentFactory, tmp_path: Path
) -> None:
    deployment = make_deployment()
    now = datetime.now(UTC)
    issue_certificate(deployment, tmp_path / "sql", kind="patroni", days=1)

    deployment.replace_ca(which=frozenset(("peer",)))
    assert ca_state(deployment) is None

    # An application counts only until its certificate expires, or is revoked.
    (holder,) = holders(deployment.store.root, deployment.stored_certificates, now)
    assert holders(deployment.store.root, deployment.stored_certificates, now + timedelta(days=2)) == ()
    entry = Revoked(holder.entry.leaf.serial, name="patroni", when=now, until=None, ports=("client",))
    lists = revoke(
        deployment.stored_certificates.revocations,
        [entry],
        {"client": deployment.stored_certificates.authorities.client},
        now,
    )
    assert (
        holders(deployment.store.root, replace(deployment.stored_certificates, revocations=lists), now) == ()
    )


def test_each_output_folder_counts_as_a_separate_application(
    make_deployment: DeploymentFactory, tmp_path: Path
) -> None:
    deployment = make_deployment()
    gone = tmp_path / "gone"
    folders = [tmp_path / "one", tmp_path / "two"]
    for folder in (gone, *folders):
        issue_certificate(deployment, folder, kind="patroni")
    for path in gone.iterdir():
        path.unlink()
    gone.rmdir()

    commands = advised_commands(deployment)
    assert commands == [f"certs.export --name patroni --out {folder}" for folder in folders]
    run_commands(deployment, commands[0])
    assert advised_commands(deployment) == commands[1:]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files to others")
def test_new_output_folder_replaces_a_folder_owned_by_another_user(
    make_deployment: DeploymentFactory, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    deployment = make_deployment()
    out = tmp_path / "new"
    # Act like a user other than root, who cannot keep another user as a file's owner.
    monkeypatch.setattr(ExistingFile, "can_be_kept", property(lambda file: file.owner == os.geteuid()))
    issue_certificate(deployment, tmp_path / "sql", kind="patroni")
    for path in (tmp_path / "sql", tmp_path / "sql" / "patroni.key"):
        os.chown(path, OTHER_USER, OTHER_USER)

    assert advised_commands(deployment) == ["certs.export --name patroni --out FOLDER"]
    run_commands(deployment, f"certs.export --name patroni --out {out}")
    assert advised_commands(deployment) == [f"certs.issue --name patroni --kind patroni --out {out}"]
    run_commands(deployment, *advised_commands(deployment))
    deployment.replace_ca()
    assert ca_state(deployment) is None


@pytest.mark.skipif(os.geteuid() != 0, reason="only root gives files away")
def test_refusal_lists_every_output_folder_owned_by_another_user(
    make_deployment: DeploymentFactory, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Two applications under one name: the later folder does not hide the earlier one."""
    deployment = make_deployment()
    folders = (tmp_path / "first", tmp_path / "second")
    # Act like a user other than root, who cannot keep another user as a file's owner.
    monkeypatch.setattr(ExistingFile, "can_be_kept", property(lambda file: file.owner == os.geteuid()))
    for folder in folders:
        issue_certificate(deployment, folder, kind="patroni")
        for path in (folder, folder / "patroni.key"):
            os.chown(path, OTHER_USER, OTHER_USER)
    with pytest.raises(Refused) as caught:
        deployment.replace_ca()
    assert f"You cannot write to {folders[0]}, {folders[1]}:" in caught.value.hint


def test_old_register_without_folders_learns_them_from_an_export(
    make_deployment: DeploymentFactory, tmp_path: Path
) -> None:
    """The *register* lists the issued certificates. Without `--out`, an entry has no folder, like an old one."""
    deployment = make_deployment()
    out = tmp_path / "billing"
    issue_certificate(deployment, name="billing")
    assert advised_commands(deployment) == ["certs.export --name billing --out FOLDER"]
    run_commands(deployment, f"certs.export --name billing --out {out}")
    assert advised_commands(deployment) == [f"certs.issue --name billing --out {out}"]


def test_server_only_certificate_gets_the_new_cas_through_issue(
    make_deployment: DeploymentFactory, tmp_path: Path
) -> None:
    """`certs.export` gives out certificates of clients only."""
    deployment = make_deployment()
    issue_certificate(deployment, tmp_path / "proxy", name="proxy", usage="server", names="proxy.example.org")
    command = f"certs.issue --name proxy --usage server --names proxy.example.org --out {tmp_path / 'proxy'}"
    assert advised_commands(deployment) == [command]
    run_commands(deployment, command)
    assert advised_commands(deployment) == [command]  # now for a certificate of the new CA
    assert ca_state(deployment) is State.NEW_LEAVES


def test_certificate_issued_from_a_csr_needs_a_csr_again(
    make_deployment: DeploymentFactory, tmp_path: Path
) -> None:
    deployment = make_deployment()
    out = tmp_path / "app"
    request = tmp_path / "app.csr"
    new_key = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes")
    openssl.openssl(
        "req", "-new", *new_key, "-keyout", tmp_path / "app.key", "-subj", "/CN=app", "-out", request
    )
    issue(deployment.cluster, IssueOptions("app", csr=str(request), out=str(out)), datetime.now(UTC))

    # The first advice is the export of both CAs.
    run_commands(deployment, *advised_commands(deployment))
    assert advised_commands(deployment) == [f"certs.issue --name app --out {out} --csr FILE"]


def test_confirming_a_single_members_restart_does_not_skip_applications(
    make_deployment: DeploymentFactory, tmp_path: Path
) -> None:
    deployment = make_deployment(size=1)
    out = tmp_path / "sql"
    issue_certificate(deployment, out, kind="patroni")

    # The advised confirmation covers only the first restart.
    with pytest.raises(UsageError, match="nobody to ask") as caught:
        deployment.replace_ca()
    assert "to confirm, give --confirm demo --pause-before-leaves " in caught.value.hint
    deployment.replace_ca(pause="before-leaves", confirm="demo")
    assert ca_state(deployment) is State.TRUST_BOTH

    # Export the new CA, and then issue a new certificate.
    run_commands(deployment, *advised_commands(deployment))
    run_commands(deployment, *advised_commands(deployment))

    # The last restart needs a confirmation of its own.
    with pytest.raises(UsageError, match="nobody to ask"):
        deployment.replace_ca()
    deployment.replace_ca(confirm="demo")
    assert ca_state(deployment) is None
    assert mutual_trust(deployment, out, "patroni") == BOTH_WAYS


def test_repeated_export_is_recorded_once_and_a_damaged_record_is_named(
    make_deployment: DeploymentFactory, tmp_path: Path
) -> None:
    """A timer that exports every day must not fill the store."""
    deployment = make_deployment()
    issue_certificate(deployment, tmp_path / "sql", kind="patroni")
    for _ in range(3):
        run_commands(deployment, f"certs.export --name patroni --out {tmp_path / 'sql'}")
    assert len(deliveries(deployment.store.root)) == 1

    note = deployment.store.root / "given" / "0001" / "given.json"
    note.write_text("[]")
    with pytest.raises(UsageError, match=r"given\.json cannot be read") as caught:
        deployment.replace_ca()
    assert f"move {note.parent} aside" in caught.value.hint


def test_locking_a_colleague_out_advises_a_revocation_before_any_new_files(make_deployment, tmp_path) -> None:
    """`fresh` replaces the CAs to lock out someone who had their keys."""
    deployment = make_deployment()
    issue_certificate(deployment, tmp_path / "bob", name="bob")
    assert advised_commands(deployment, fresh=True) == [
        "certs.revoke --name NAME",
        f"certs.export --name bob --out {tmp_path / 'bob'}",
    ]
    (note,) = (note for note in deployment.shown[-1].note_texts if "issue new certificates for: bob" in note)
    assert "`certs.revoke --name NAME`" in note


def test_a_rollback_that_drops_the_ca_of_an_application_is_a_danger(
    make_deployment: DeploymentFactory,
) -> None:
    deployment = make_deployment()
    issue_certificate(deployment, name="billing")
    deployment.replace_ca(pause="before-leaves")
    assert not deployment.rotate(back=True, dry_run=True).dangers  # billing does not use the new CA

    # The operator gives up billing, and then goes back, so that the old CA is trusted again.
    deployment.replace_ca(pause="before-drop", asker=Person(agrees=True))
    deployment.replace_ca(asker=Person(agrees=True))
    assert ca_state(deployment) is None
    deployment.rotate(back=True, confirm="demo", allow="lets-in")

    with pytest.raises(Refused, match="locks-out: will be locked out: billing"):
        deployment.rotate(back=True, confirm="demo")
    assert ca_state(deployment) is State.NEW_LEAVES


def test_replacement_of_an_imported_ca_stops_for_applications_that_the_store_never_knew(
    make_deployment, monkeypatch, tmp_path
):
    with monkeypatch.context() as other_tool:
        other_tool.setattr(authority, "_name_suffix", lambda serial: " of another tool")
        deployment = make_deployment(born=datetime.now(UTC))  # no copy would have that name
    issue_certificate(deployment, tmp_path / "known", name="known")

    for reached in (State.TRUST_BOTH, State.NEW_LEAVES):
        with pytest.raises(Refused, match=r"would lock out every application .*, known \(") as caught:
            deployment.replace_ca(confirm="demo")
        assert "--name known" in caught.value.hint
        assert ca_state(deployment) is reached
        pause = "before-drop" if reached is State.TRUST_BOTH else ""
        deployment.replace_ca(pause=pause, confirm="demo", allow="locks-out")

    # The new CA is ours, so the store knows all its certificates.
    deployment.replace_ca()
    assert ca_state(deployment) is None
