"""The certs folder is lost, with no copy: what the nodes hold is a store again, and new CAs come without an outage."""

from __future__ import annotations

import shutil
from base64 import b64encode
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from etcdctl_remote.errors import CommandFailed, Failed, Refused
from etcdctl_remote.operations.certificates import from_hosts
from etcdctl_remote.operations.certificates.issue import issue
from etcdctl_remote.operations.rollout.lost_certificates import deployed
from etcdctl_remote.pki import from_nodes, rotation
from etcdctl_remote.pki.applications import IssueOptions
from etcdctl_remote.pki.authority import Authority
from etcdctl_remote.pki.crl import Revoked, revoke
from etcdctl_remote.pki.from_nodes import NAMES, Files
from etcdctl_remote.pki.generation import State
from etcdctl_remote.pki.profiles import Kind, node_profiles
from etcdctl_remote.pki.store import Store
from etcdctl_remote.remote.host import Command, Result
from etcdctl_remote.remote.sudo_log import LOOK
from etcdctl_remote.secret import Secret
from tests.unit.operations.certificates.test_applications import shown
from tests.unit.operations.rotating import FORCED, Town, state

Found = Callable[..., Town]


def lost(town: Town, *nodes: str) -> None:
    """Lose the folder, and take back what these nodes hold."""
    held, all = town.held, holding(town)
    files = {node: all[node] for node in nodes or all}
    shutil.rmtree(town.store.root)
    from_nodes.save(town.store, town.cluster, held.token, files)


@pytest.mark.parametrize("pki", ["", "peer_ca: same"])
def test_all_is_as_it_was_but_for_the_keys_of_the_cas(found: Found, pki: str) -> None:
    """A deploy has nothing to do; what would have to be signed says how there comes to be a CA that can."""
    town = found(pki=pki)
    before = town.held
    lost(town)
    assert (town.held.token, town.held.credentials) == (before.token, before.credentials)
    assert not town.deploy()
    with pytest.raises(Refused, match=r"ca.key is missing") as caught:
        town.rotate(FORCED)
    assert "`rotate-certs --ca`" in caught.value.hint
    town.assert_whole()


@pytest.mark.parametrize("pki", ["", "peer_ca: same"])
def test_new_cas_come_while_the_cluster_serves(found: Found, pki: str) -> None:
    """In the usual three states; from then on this computer signs again."""
    town = found(pki=pki)
    lost(town)
    assert town.replace_ca(pause="before-drop", confirm="demo")
    assert town.replace_ca(confirm="demo")
    assert town.rotate(FORCED)
    town.assert_whole()
    town.assert_unharmed()


def test_one_ca_is_replaced_while_the_key_of_the_other_is_lost(found: Found) -> None:
    """The other one stays trusted, and stays without its key."""
    town = found()
    lost(town)
    town.replace_ca(which=frozenset(("peer",)))
    assert state(town) is None
    assert (town.held.authorities.client.key_lost, town.held.authorities.peer.key_lost) == (True, False)
    town.assert_whole()
    town.assert_unharmed()


def test_lost_while_a_ca_was_replaced(found: Found) -> None:
    """Members trust two CAs, and the leaves are of the second: both are trusted on, and both replaced."""
    town = found()
    town.replace_ca(pause="before-drop")
    lost(town)
    assert rotation.under_way(town.held) == frozenset()
    assert not town.deploy()
    town.replace_ca(confirm="demo")
    town.assert_whole()
    town.assert_unharmed()


def test_applications_that_nobody_knows_of_any_more(found: Found, tmp_path: Path) -> None:
    """No state that cuts one off comes by itself, however often it is typed; each stop names what they need."""
    town, out, now = found(), tmp_path / "sql", datetime.now(UTC)
    issue(town.cluster, IssueOptions(kind="patroni", out=str(out)), now)
    lost(town)
    for reached, confirmed in (
        (State.TRUST_BOTH, "rotate-certs --ca --pause-before-drop --confirm demo"),
        (State.NEW_LEAVES, "rotate-certs --ca --confirm demo"),
    ):
        for _ in range(2):
            with pytest.raises(
                Refused, match=r"would lock out every application (that does not trust|with a certificate)"
            ) as caught:
                town.replace_ca()
            assert f"`{confirmed}`" in caught.value.hint
            assert state(town) is reached
            assert shown(town, out, "patroni") == (True, True)
        if reached is State.TRUST_BOTH:
            bundle = town.store.root / "current" / "ca.crt"
            assert str(bundle) in caught.value.hint
            (out / "ca.crt").write_bytes(bundle.read_bytes())
            todo = town.replace_ca(pause="before-drop", confirm="demo")
            assert any(
                note.startswith("will be locked out: every application that does not trust")
                for note in todo.notes
            )
        else:
            shutil.rmtree(out)
            issue(town.cluster, IssueOptions(kind="patroni", out=str(out)), now)
            town.replace_ca(confirm="demo")
        assert shown(town, out, "patroni") == (True, True)
    assert state(town) is None
    town.assert_whole()
    town.assert_unharmed()


def holding(town: Town) -> dict[str, dict[str, bytes]]:
    """What lies in each node's `pki/current`."""
    held = town.held
    return {
        node: {
            name: content.reveal if isinstance(content, Secret) else content
            for name, content in held.node_files(node).items()
            if name in NAMES
        }
        for node in town.world.machines
    }


def test_a_ca_that_one_host_alone_trusts(found: Found) -> None:
    """It is not made everybody's, even if that host shows a certificate of it; who has it is told."""
    town = found()
    files, held = holding(town), town.held
    strange = Authority.create("strange", "ecdsa-p256", 30, datetime.now(UTC))
    profile = node_profiles(town.cluster, town.cluster.node("n1"))[Kind.SERVER]
    leaf = strange.issue(profile, datetime.now(UTC))
    files["n1"]["ca.crt"] = strange.certificate + files["n1"]["ca.crt"]
    files["n1"] |= {
        "server.crt": leaf.certificate_pem + strange.certificate,
        "server.key": leaf.key_pem.reveal,
    }
    shutil.rmtree(town.store.root)
    from_nodes.save(town.store, town.cluster, held.token, files)
    assert town.held.ca_bundle == held.ca_bundle
    assert town.held.authorities.client.certificate == held.authorities.client.certificate
    assert from_nodes.minority_cas(files) == {strange.common_name: ("n1",)}


class Telling:
    """A host that answers as one with these files; none: it has no `pki/current`."""

    def __init__(self, name: str, files: Files | None) -> None:
        self.name, self.files = name, files

    def run(self, command: Command) -> Result:
        if command is LOOK:
            return Result(0, b"", b"")
        if self.files is None:
            raise CommandFailed(self.name, command.about, 1, "cd: no such directory")
        lines = (f"{name}|{b64encode(content).decode()}" for name, content in self.files.items())
        return Result(0, "\n".join(lines).encode(), b"")


@pytest.mark.parametrize("fault", ["no folder", "no bundle", "damaged"])
def test_a_host_without_certificates(found: Found, fault: str) -> None:
    """The others' come back, and it is named; new CAs need its own, and say how it goes on without."""
    town = found()
    files: dict[str, Files | None] = dict(holding(town))
    if fault == "no folder":
        files["n2"] = None
    elif fault == "no bundle":
        del files["n2"]["ca.crt"]
    else:
        files["n2"]["server.crt"] = b"-----BEGIN"
    session, state = town.session(), town.world.observe()
    session.fleet.hosts = {name: Telling(name, has) for name, has in files.items()}
    got, without = from_hosts._read(session, state.hosts)
    assert (list(got), list(without)) == (["n1", "n3"], ["n2"])
    lost(town, *got)
    (note,) = [each for each in from_hosts._notes(town.cluster, town.held, got, without) if "n2" in each]
    assert note.startswith("n2 was left out: ")
    with pytest.raises(Refused, match="certificates of n2 are not on this computer") as caught:
        town.replace_ca()
    assert "`remove-node --name n2`" in caught.value.hint
    session.fleet.hosts = {"n2": Telling("n2", files["n2"])}
    with pytest.raises(Failed, match="n2"):
        from_hosts._read(session, {"n2": state.hosts["n2"]})


def test_names_that_the_lost_key_would_have_to_sign(found: Found) -> None:
    """Whoever has added some is told that they come after the new CAs, and not sent back to where he is."""
    town = found()
    lost(town)
    before = town.cluster
    town.cluster = replace(before, pki=replace(before.pki, names=("db.example.org",)))
    with pytest.raises(Refused, match=r"ca.key is missing") as caught:
        town.replace_ca()
    assert "if you added names, remove them and add them again afterwards" in caught.value.hint
    town.cluster = before
    town.replace_ca(confirm="demo")
    town.cluster = replace(before, pki=replace(before.pki, names=("db.example.org",)))
    assert town.rotate()
    town.assert_whole()


def test_what_was_revoked_stays_so(found: Found) -> None:
    """The list is on the nodes, and whoever has none is refused by everybody."""
    town = found()
    leaf = town.held.leaves[next(iter(town.held.leaves))]
    store, now = Store.beside(town.cluster), datetime.now(UTC)
    held = town.held
    signers = {"client": held.authorities.client, "peer": held.authorities.peer}
    entry = Revoked(leaf.serial, "n1", now, now + timedelta(days=1), ("client", "peer"))
    store.save(
        replace(held, revocations=revoke(held.revocations, [entry], signers, now), issued=("revoked",))
    )
    files = town.held.revocations.files
    lost(town)
    assert town.held.revocations.files == files
    assert town.held.revocations.serials == {leaf.serial}
    assert town.held.revocations.entries[0].ports == ("client", "peer")


def test_the_journal_tells_of_a_cluster(found: Found) -> None:
    """Steps on hosts do, until a destroy has ended well: then a new CA is what comes next."""
    town = found()
    assert not deployed(town.cluster)
    for task, exit, tells in (
        ("deploy", 0, True),
        ("destroy", 4, True),
        ("destroy", 0, False),
        ("add-node", 1, True),
    ):
        journal = town.session().journal
        journal.start(task, "demo", {})
        journal._write("step", host="n1", step="install")
        journal.end(exit)
        assert deployed(town.cluster) is tells, task
