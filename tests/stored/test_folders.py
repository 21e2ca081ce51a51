"""This checkout goes on in an operator's folder, in which a release has just written all that holds keys."""

import json
import shutil
import subprocess
from dataclasses import replace
from datetime import UTC, datetime
from functools import cache
from itertools import starmap
from pathlib import Path

import pytest
import yaml
from cryptography import x509

from etcdctl_remote.desired.host.identity import Identity
from etcdctl_remote.desired.host.spec import DirSpec, FileSpec, LinkSpec
from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.model import ReleaseSpec
from etcdctl_remote.engine.rollout.desired_state import DesiredState, paths_of
from etcdctl_remote.engine.rollout.planner import plan
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.engine.session.task_policy import ClientUpdate
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.backups.fetch import LATEST, Fetcher
from etcdctl_remote.features.backups.list import read_listings
from etcdctl_remote.features.backups.locations.open import open_backup_stores
from etcdctl_remote.features.backups.prune import prune
from etcdctl_remote.features.backups.verify import verify
from etcdctl_remote.features.clients.delivered import Delivered
from etcdctl_remote.features.clients.desired import read_desired_clients, with_logins
from etcdctl_remote.features.lab import releases
from etcdctl_remote.features.team.shared_store import catch_up
from etcdctl_remote.observed.clients.accounts import Accounts
from etcdctl_remote.observed.host.file_state import Marker
from etcdctl_remote.observed.host.unit_state import UnitConfig
from etcdctl_remote.observed.member import etcdctl
from etcdctl_remote.observed.member.member_state import Member
from etcdctl_remote.observed.state import ClusterState, Data
from etcdctl_remote.pki import archive, history
from etcdctl_remote.pki.clients import issued
from etcdctl_remote.pki.store import Store
from etcdctl_remote.plan.steps.node import WriteFiles
from etcdctl_remote.remote.fleet import Fleet
from tests import laptop_drill, released
from tests.cluster import compatibility, folders
from tests.stored.recordings import load, since
from tests.stored.scenes import READ, THREE_NODES, lay_out, session_in
from tests.unit import program
from tests.unit.observed.host_states import RUNNING, serving_host

TUNED = THREE_NODES | {
    "settings": {"auto-compaction-retention": "1h", "quota-backend-bytes": 8589934592},
    "service": {"Nice": -10, "Environment": ["GOMAXPROCS=4"]},
    "paths": {"data": "/srv/etcd", "wal": "/srv/etcd-wal"},
    "ports": {"client": 2479, "metrics": 2381},
    "user": "store",
}
CLIENT = {"hosts": ["n1"], "prefix": "/app/"}
WITH_CLIENTS = THREE_NODES | {
    "auth": True,
    "clients": {
        "app": CLIENT,
        "web": CLIENT | {"kind": "gateway"},
        "pg": CLIENT | {"kind": "patroni"},
        "kube": {"hosts": ["n1"], "kind": "apiserver"},
    },
}


def scenes_of(version, recipient):
    """Return what each folder has before the release writes to it. A team's folder has the recorded backups too."""
    age = {"recipients": [recipient], "identity": "../identity"}
    recorded = load(version, "backups")["taken"]
    scenes = {
        "plain": {"inventory.yaml": yaml.dump(THREE_NODES)},
        "tuned": {"inventory.yaml": yaml.dump(TUNED | {"pki": {"ca_key": {"protect": "age", **age}}})},
        "backups": recorded,
    }
    if version in released.since("0.3.0"):
        scenes["clients"] = {"inventory.yaml": yaml.dump(WITH_CLIENTS)}
        scenes["adopted"] = {"inventory.yaml": load(version, "adoption")["adopted"]["inventory.yaml"]}
    if version in released.since("0.4.0"):
        shared = yaml.dump({"pki": {"shared": {"at": "shared", **age}}})
        scenes["team"] = recorded | {"inventory.yaml": recorded["inventory.yaml"] + shared}
    return scenes


@pytest.fixture(scope="module")
def written_by(tmp_path_factory, programs):
    """Return a function that has a release write its folders, once."""
    snapshot = laptop_drill.save_snapshot(programs(compatibility.ETCD), tmp_path_factory.mktemp("etcd"))

    @cache
    def write(version):
        release = released.install(version, tmp_path_factory.getbasetemp() / "released")
        place = tmp_path_factory.mktemp(version)
        recipient = folders.new_identity(place)
        (place / "identity").chmod(0o600)
        scenes = scenes_of(version, recipient)
        for name, scene in scenes.items():
            lay_out(scene, place / name)
        script = Path(__file__).with_name("write_secrets.py")
        subprocess.run([*release.python, script, snapshot, *scenes], cwd=place, check=True)
        for task in (
            "certs.issue --name reader --out reader",
            f"certs.backup --out ../store --recipient {recipient}",
        ):
            subprocess.run([*compatibility.program(release), *task.split()], cwd=place / "plain", check=True)
        return place

    return write


@pytest.fixture
def place(written_by, version, tmp_path):
    """A copy of the release's folders."""
    return shutil.copytree(written_by(version), tmp_path / "place", symlinks=True)


def written(folder):
    return json.loads((folder / "written.json").read_text())


def task(folder, command):
    """Run a task that contacts no host, and return its JSON."""
    done = program.run(*command.split(), "-o", "json", folder=folder)
    assert done.returncode == 0, done
    return json.loads(done.stdout)


def as_left(cluster, token, hosts):
    """Return the state of hosts that have the files which the release wanted, and whose members started with them."""
    identities = {
        name: Identity.decode(texts(host)[cluster.paths.identity].encode()) for name, host in hosts.items()
    }
    members = tuple(
        Member(
            int(identities[node.name].member_id, 16),
            node.name,
            (cluster.peer_url(node),),
            (cluster.client_url(node),),
        )
        for node in cluster.nodes
    )
    paths = cluster.paths
    config = UnitConfig(paths.data, paths.wal or "", paths.config, paths.etcdctl, endpoint="", token=token)
    version = str(cluster.version)
    states = {}
    for member in members:
        host = hosts[member.name]
        ids = {"cluster_id": int(identities[member.name].cluster_id, 16), "member_id": member.id}
        files = [FileSpec(path, text.encode(), *rights) for path, text, *rights in host["files"]]
        states[member.name] = replace(
            serving_host(member.name, members, **ids, leader=members[0].id, version=version),
            arch="amd64",
            user_exists=True,
            wal=Data.MEMBER,
            releases=frozenset([version]),
            installed=config,
            marker=Marker(cluster.name, name=member.name, **ids),
            paths=paths_of(starmap(DirSpec, host["dirs"]), files, starmap(LinkSpec, host["links"])),
            unit=replace(RUNNING, enabled="enabled", digest=host["digest"], flags=tuple(host["flags"])),
        )
    return ClusterState(states)


def texts(host):
    return {path: text for path, text, *_ in host["files"]}


@since("0.1.0")
def test_first_deploy_restarts_no_member_and_keeps_every_certificate(place):
    for inventory in place.glob("*/inventory.yaml"):
        cluster = reader.load(inventory)
        hosts = written(inventory.parent)["hosts"]
        generation = Store.beside(cluster).prepare(cluster, datetime.now(UTC))
        assert generation.unsaved_changes == (), inventory

        state = as_left(cluster, generation.token, hosts)
        steps = plan(DesiredState(cluster, generation), state).steps
        assert [step for step in steps if step.disturbs] == [], inventory
        rewritten = [file.path for step in steps if isinstance(step, WriteFiles) for file in step.files]
        assert [path for path in rewritten if path.startswith(cluster.paths.pki)] == [], inventory


@since("0.1.0")
def test_encrypted_ca_signs_a_certificate_that_the_hosts_trust(place):
    folder = place / "tuned"
    assert list(folder.glob("certs/demo/ca/*/ca.key.age"))
    task(folder, "certs.issue --name new --out new")
    on_host = texts(written(folder)["hosts"]["n1"])
    (trusted,) = (text for path, text in on_host.items() if path.endswith("/ca.crt"))
    certificate = x509.load_pem_x509_certificate((folder / "new/new.crt").read_bytes())
    certificate.verify_directly_issued_by(x509.load_pem_x509_certificate(trusted.encode()))


@since("0.1.0")
def test_saved_store_comes_back_with_its_register_and_requests(version, place):
    folder = place / "plain"
    store = Store.beside(reader.load(folder / "inventory.yaml"))
    before = store.load()
    shutil.rmtree(store.root)
    task(folder, "certs.restore --from ../store --identity ../identity")

    generation = store.load()
    assert (generation.token, generation.credentials) == (before.token, before.credentials)
    (entry,) = issued.read_register(store.root)
    assert (entry.name, entry.certificate_pem) == ("reader", (folder / "reader/reader.crt").read_bytes())
    if version in released.since("0.7.0"):
        for credential in generation.credentials.values():
            certificate = x509.load_pem_x509_certificate(credential.certificate_pem)
            assert x509.load_pem_x509_csr(credential.csr_pem).public_key() == certificate.public_key()


@since("0.3.0")
def test_clients_keep_their_certificates_passwords_and_files(place):
    session = session_in(place / "clients")
    cluster = session.cluster
    desired = read_desired_clients(session, ClientUpdate(sets_auth=True))
    desired = with_logins(desired, Accounts(), renew=False)
    desired = replace(desired, endpoints={node.name: cluster.client_url(node) for node in cluster.nodes})
    assert desired.logins.keys() == {"web", "pg"}
    files = {
        client.name: {file.path: file.data.decode() for file in desired.files(client, Delivered()).files}
        for client in cluster.clients
    }
    assert files == written(place / "clients")["clients"]


@since("0.4.0")
def test_store_is_in_the_state_that_the_release_would_record_on_hosts(place):
    store = Store.beside(reader.load(place / "clients/inventory.yaml"))
    assert history.parts(store.root, store.load()) == written(place / "clients")["parts"]


@since("0.4.0")
def test_new_laptop_takes_the_shared_store(place):
    session = session_in(place / "team")
    store = session.certs.store()
    before = archive.tree(store.root)
    shutil.rmtree(store.root)
    catch_up(session, READ, session.records)
    assert archive.tree(store.root) == before


@since("0.1.0")
def test_audit_lists_the_runs(version, tmp_path):
    lay_out(load(version, "backups")["taken"], tmp_path)
    runs = task(tmp_path, "audit")["runs"]
    tasks = ["deploy", "deploy", "backup", "backup", "backup", "backup.schedule"]
    assert [(run["task"], run["outcome"]) for run in runs] == [(name, "done") for name in tasks]
    assert runs[0]["steps"] > 0


@since("0.2.0")
def test_journal_alone_proves_the_recorded_manifests(version, tmp_path):
    lay_out(load(version, "backups")["taken"], tmp_path)
    cluster = reader.load(tmp_path / "inventory.yaml")
    listing = read_listings(cluster, open_backup_stores(cluster), datetime.now(UTC)).places[0].listing
    assert (len(listing.manifests), listing.doubts) == (3, {})


@since("0.1.0")
def test_backups_are_listed_chosen_and_pruned(version, place, tmp_path):
    """The release has backed up one key, then two, and then three without a drill. `backup.keep` is `last: 1`."""
    cluster = reader.load(place / "backups/inventory.yaml")
    report = read_listings(cluster, open_backup_stores(cluster), datetime.now(UTC), check_files=True)
    third, second, first = report.places[0].listing.manifests
    assert [backup.content.keys for backup in (first, second)] == [1, 2]
    assert [backup.drilled for backup in (first, second, third)] == [True, True, False]
    assert (third.counted and third.counted.keys) == (3 if version in released.since("0.5.0") else None)
    assert first.cluster_id == etcdctl.listed_by(load(version, "backups")["taken"]["etcd members"])[0]

    latest = Fetcher(cluster, open_backup_stores(cluster), tmp_path).take(LATEST)
    assert latest.name == second.name
    assert bool(latest.doubt) == (version == "0.1.0")  # it signed nothing

    result = prune(report, open_backup_stores(cluster), agreed=lambda: True, tell=print)
    assert [backup for _, backup in result.deleted] == [first]


@since("0.1.0")
def test_backup_without_a_drill_is_verified_and_becomes_the_latest(version, place, tmp_path):
    cluster = reader.load(place / "backups/inventory.yaml")
    cluster = replace(cluster, release=ReleaseSpec(archive=releases.pattern()))
    stores = open_backup_stores(cluster)
    (result,) = verify(Session(cluster, Fleet({}), None, UserInterface()), stores, tmp_path).backups
    assert (result.problem, result.manifest.content.keys) == ("", len(laptop_drill.KEYS))

    latest = Fetcher(cluster, stores, tmp_path).take(LATEST)
    assert latest.name == max(place.glob("backups/backups/*.db")).name
    assert bool(latest.doubt) == (version == "0.1.0")


@since("0.8.0")
def test_backup_whose_restore_was_undone_is_not_the_latest(version, tmp_path):
    lay_out(load(version, "marks")["undone"], tmp_path)
    cluster = reader.load(tmp_path / "inventory.yaml")
    with pytest.raises(Refused) as refusal:
        Fetcher(cluster, open_backup_stores(cluster), tmp_path).take(LATEST)
    assert refusal.value.code == "backup-undone"
