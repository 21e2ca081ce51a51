"""A replacement of the CAs waits for applications, and names what brings them along."""

from __future__ import annotations

import os
import re
import shlex
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.operations.certificates.export import export
from etcdctl_remote.operations.certificates.issue import issue
from etcdctl_remote.pki import chain
from etcdctl_remote.pki.applications import IssueOptions
from etcdctl_remote.pki.crl import Revoked, revoke
from etcdctl_remote.pki.delivery import deliveries, holders
from etcdctl_remote.pki.generation import State
from etcdctl_remote.pki.safe_write import ExistingFile
from tests.unit.operations.rotating import Found, Town, state
from tests.unit.pki import openssl


def issuing(town: Town, out: Path | str = "", **asked: Any) -> None:
    issue(town.cluster, IssueOptions(**asked, out=str(out)), datetime.now(UTC))


def waits(town: Town, **task: Any) -> list[str]:
    """Run it; it has to stop for applications. Return the commands that it names."""
    with pytest.raises(Refused) as caught:
        town.replace_ca(**task)
    return re.findall(r"`(certs\.[^`]+)`", caught.value.hint)


def obey(town: Town, *commands: str) -> None:
    """Run commands as they were printed."""
    for command in commands:
        task, *words = shlex.split(command)
        flags = dict(zip([word.removeprefix("--") for word in words[::2]], words[1::2], strict=True))
        out, now = flags.pop("out"), datetime.now(UTC)
        if task == "certs.export":
            export(town.cluster, IssueOptions(out=out, **flags), now)
        else:
            days = int(flags.pop("days", "0"))
            issue(town.cluster, IssueOptions(**flags, days=days, out=out), now)


def shown(town: Town, folder: Path, name: str) -> tuple[bool, bool]:
    """Whether an application trusts what members show, and members trust what it shows."""
    leaf = town.held.leaf("n1", next(kind for _, kind in town.held.leaves if kind.value == "server"))
    trusts, own = (
        chain.load((folder / "ca.crt").read_bytes()),
        chain.load((folder / f"{name}.crt").read_bytes()),
    )
    accepted = chain.load(town.held.ca_bundle)
    return chain.upwards(leaf.certificate, trusts)[-1] in trusts, chain.upwards(own[0], accepted)[
        -1
    ] in accepted


def test_typed_as_often_as_it_asks_for(found: Found, tmp_path: Path) -> None:
    """Before the leaves change, and before the old CA is dropped; without what it names it goes no step further."""
    town, out = found(), tmp_path / "sql"
    issuing(town, out, kind="patroni", days=30)
    before = town.held.credentials
    for reached, command in (
        (State.TRUST_BOTH, f"certs.export --name patroni --out {out}"),
        (State.NEW_LEAVES, f"certs.issue --name patroni --kind patroni --days 30 --out {out}"),
    ):
        for _ in range(3):
            assert waits(town) == [command]
            assert state(town) is reached
            assert shown(town, out, "patroni") == (True, True)
        obey(town, command)
        assert shown(town, out, "patroni") == (True, True)
    assert town.held.credentials != before
    town.replace_ca()
    assert state(town) is None
    assert shown(town, out, "patroni") == (True, True)
    town.assert_unharmed()
    town.assert_whole()


def test_the_last_words_before_a_pause_name_what_is_next(found: Found, tmp_path: Path) -> None:
    """Not the replacement, where that would only stop at once."""
    town, out = found(), tmp_path / "sql"
    issuing(town, out, kind="patroni", days=30)
    town.replace_ca(pause="before-leaves")
    assert f"`certs.export --name patroni --out {out}`" in town.told[-1]
    obey(town, f"certs.export --name patroni --out {out}")
    town.replace_ca(pause="before-drop")
    assert f"`certs.issue --name patroni --kind patroni --days 30 --out {out}`" in town.told[-1]


def test_the_plan_says_that_it_waits(found: Found, tmp_path: Path) -> None:
    """It ends with the state that comes first, and nothing of the others is promised."""
    town = found()
    issuing(town, tmp_path / "sql", kind="patroni")
    todo = town.replace_ca(dry_run=True)
    assert todo.title.endswith("up to state 1 of 3, trust both CAs")
    assert {stage.title.partition(":")[0] for stage in todo.stages} == {"State 1 of 3, trust both CAs"}
    assert "this run stops with exit code 4 after state 1 of 3" in todo.notes[-1]
    assert any(
        "after state 2 and before the last state, issue new certificates for: patroni (serial" in note
        for note in todo.notes
    )


@pytest.mark.parametrize("begun", [False, True])
def test_the_clusters_name_goes_on_without_them(found: Found, tmp_path: Path, begun: bool) -> None:
    """From the beginning, and where it waits; the plan says who is left behind. Another name is none."""
    town = found()
    issuing(town, tmp_path / "sql", kind="patroni")
    if begun:
        waits(town)
    with pytest.raises(UsageError, match="--confirm prod is not the cluster's name"):
        town.replace_ca(confirm="prod")
    todo = town.replace_ca(confirm="demo")
    assert len([note for note in todo.notes if note.startswith("will be locked out: patroni (")]) == 2
    assert not any("this run stops" in note for note in todo.notes)
    assert state(town) is None


def test_whom_it_does_not_wait_for(found: Found, tmp_path: Path) -> None:
    """A new CA for peers concerns no application; what has expired, or was revoked, concerns nobody."""
    town, now = found(), datetime.now(UTC)
    issuing(town, tmp_path / "sql", kind="patroni", days=1)
    town.replace_ca(which=frozenset(("peer",)))
    assert state(town) is None
    (held,) = holders(town.store.root, town.held, now)
    assert holders(town.store.root, town.held, now + timedelta(days=2)) == ()
    gone = Revoked(held.one.leaf.serial, "patroni", now, None, ("client",))
    lists = revoke(town.held.revocations, [gone], {"client": town.held.authorities.client}, now)
    assert holders(town.store.root, replace(town.held, revocations=lists), now) == ()


def test_each_folder_is_an_application(found: Found, tmp_path: Path) -> None:
    """Three servers under one name are three; where a folder is gone, the newest took its place."""
    town = found()
    folders = [tmp_path / name for name in ("one", "two", "gone")]
    for folder in (folders[2], *folders[:2]):
        issuing(town, folder, kind="patroni")
    for path in folders[2].iterdir():
        path.unlink()
    folders[2].rmdir()
    commands = waits(town)
    assert commands == [f"certs.export --name patroni --out {folder}" for folder in folders[:2]]
    obey(town, commands[0])
    assert waits(town) == commands[1:]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files to others")
def test_a_folder_that_was_given_away(found: Found, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Newer files go to another one, which counts from then on: whoever owns the first copies them from there."""
    town, out = found(), tmp_path / "new"
    monkeypatch.setattr(
        ExistingFile, "can_be_kept", property(lambda was: was.owner == os.geteuid())
    )  # as who is not root
    issuing(town, tmp_path / "sql", kind="patroni")
    for path in (tmp_path / "sql", tmp_path / "sql" / "patroni.key"):
        os.chown(path, 54321, 54321)
    assert waits(town) == ["certs.export --name patroni --out FOLDER"]
    obey(town, f"certs.export --name patroni --out {out}")
    assert waits(town) == [f"certs.issue --name patroni --kind patroni --out {out}"]
    obey(town, *waits(town))
    town.replace_ca()
    assert state(town) is None


def test_two_folders_that_were_given_away(
    found: Found, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Two applications under one name: the later folder does not hide the earlier one."""
    town, folders = found(), (tmp_path / "first", tmp_path / "second")
    monkeypatch.setattr(ExistingFile, "can_be_kept", property(lambda was: was.owner == os.geteuid()))
    for folder in folders:
        issuing(town, folder, kind="patroni")
        for path in (folder, folder / "patroni.key"):
            os.chown(path, 54321, 54321)
    with pytest.raises(Refused) as caught:
        town.replace_ca()
    assert f"You cannot write to {folders[0]}, {folders[1]}:" in caught.value.hint


def test_a_register_that_does_not_say_where_files_are(found: Found, tmp_path: Path) -> None:
    """As older releases wrote it: the operator knows the folder, and from then on the store does."""
    town, out = found(), tmp_path / "billing"
    issuing(town, name="billing")
    assert waits(town) == ["certs.export --name billing --out FOLDER"]
    obey(town, f"certs.export --name billing --out {out}")
    assert waits(town) == [f"certs.issue --name billing --out {out}"]


def test_one_that_is_no_client_gets_the_cas_as_well(found: Found, tmp_path: Path) -> None:
    """`certs.export` gives out certificates of clients only."""
    town = found()
    issuing(town, tmp_path / "proxy", name="proxy", usage="server", names="proxy.example.org")
    command = f"certs.issue --name proxy --usage server --names proxy.example.org --out {tmp_path / 'proxy'}"
    assert waits(town) == [command]
    obey(town, command)
    assert waits(town) == [command]
    assert state(town) is State.NEW_LEAVES


def test_whoever_made_a_request_is_asked_for_it(found: Found, tmp_path: Path) -> None:
    """The CAs can be given out at once; the key is its owner's."""
    town, out = found(), tmp_path / "app"
    request = tmp_path / "app.csr"
    words = (
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-nodes",
        "-keyout",
        tmp_path / "app.key",
    )
    openssl.openssl("req", "-new", *words, "-subj", "/CN=app", "-out", request)
    issue(town.cluster, IssueOptions("app", csr=str(request), out=str(out)), datetime.now(UTC))
    obey(town, *waits(town))
    assert waits(town) == [f"certs.issue --name app --out {out} --csr FILE"]


def test_a_lone_member_takes_the_name_for_its_restart_only(found: Found, tmp_path: Path) -> None:
    """Who gives it because there is no member to spare has not agreed to part with applications."""
    town, out = found(1), tmp_path / "sql"
    issuing(town, out, kind="patroni")
    with pytest.raises(UsageError, match="nobody to ask") as caught:
        town.replace_ca()
    assert "`rotate-certs --ca --pause-before-leaves --confirm demo`" in caught.value.hint
    town.replace_ca(pause="before-leaves", confirm="demo")
    assert state(town) is State.TRUST_BOTH
    obey(town, *waits(town))
    obey(town, *waits(town))
    with pytest.raises(UsageError, match="nobody to ask"):
        town.replace_ca()
    town.replace_ca(confirm="demo")
    assert state(town) is None
    assert shown(town, out, "patroni") == (True, True)


def test_what_was_given_is_noted_once(found: Found, tmp_path: Path) -> None:
    """A timer that exports every day does not fill the store; a damaged note is named."""
    town = found()
    issuing(town, tmp_path / "sql", kind="patroni")
    for _ in range(3):
        obey(town, f"certs.export --name patroni --out {tmp_path / 'sql'}")
    assert len(deliveries(town.store.root)) == 1
    note = town.store.root / "given" / "0001" / "given.json"
    note.write_text("[]")
    with pytest.raises(UsageError, match=r"given\.json cannot be read") as caught:
        town.replace_ca()
    assert f"move {note.parent} aside" in caught.value.hint
