"""The files that a host gets, and which changes restart a running etcd.

The *digest* is a hash of all that etcd reads only at its start: a member is restarted when it changes. A *generation*
is one set of certificates and keys, in a directory that is named by their hash. `fake_pki(server_crt=b"x")` makes up
such a set, with another content for server.crt.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.desired.host.build_host_spec import Membership, Pki, generation, host_spec
from etcdctl_remote.desired.host.spec import FileSpec, HostSpec, Platform
from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.values.secret import Secret
from tests.unit.desired.inventories import fake_pki, parse_inventory

UNIT = "/etc/systemd/system/etcd.service"


def spec(
    cluster: ClusterSpec | None = None,
    files: Pki | None = None,
    *,
    token: str = "t",  # noqa: S107 (the cluster's token is no password)
    state: str = "new",
    identity: bytes | None = None,
    dropins: str = "",
) -> HostSpec:
    """Return the desired state of the first node's host. `identity` is that file's content, and `dropins` a hash."""
    cluster = cluster or parse_inventory()
    membership = Membership(token, state, files or fake_pki(), identity)
    return host_spec(cluster, cluster.nodes[0], membership, Platform(dropins_hash=dropins))


def file(desired: HostSpec, path: str) -> FileSpec:
    return {entry.path: entry for entry in desired.files}[path]


def test_files_and_directories_have_the_expected_modes_and_owners() -> None:
    desired = spec(parse_inventory(extra="paths: {wal: /wal}\n"), identity=b"{}")
    assert [(d.path, oct(d.mode), d.owner, d.group) for d in desired.dirs] == [
        ("/opt/etcd", "0o755", "root", "root"),
        ("/etc/etcd", "0o750", "root", "etcd"),
        ("/etc/etcd/pki", "0o750", "root", "etcd"),
        (f"/etc/etcd/pki/{generation(fake_pki())}", "0o750", "root", "etcd"),
        ("/var/lib/etcd", "0o700", "etcd", "etcd"),
        ("/wal", "0o700", "etcd", "etcd"),
    ]
    modes = {f.path.rpartition("/")[2]: (oct(f.mode), f.owner, f.group) for f in desired.files}
    assert modes == {
        "etcd.service": ("0o644", "root", "root"),
        "etcdctl.env": ("0o640", "root", "etcd"),
        "etcdctl.sh": ("0o755", "root", "root"),
        "identity": ("0o644", "root", "root"),
        **{name: ("0o644", "root", "root") for name in fake_pki() if name.endswith(".crt")},
        **{name: ("0o640", "root", "etcd") for name in fake_pki() if name.endswith(".key")},
    }


def test_keys_stay_secret() -> None:
    desired = spec()
    assert {f.path.rpartition("/")[2] for f in desired.files if f.secret} == {
        "server.key",
        "peer.key",
        "etcdctl.key",
    }
    assert "key server.key" not in repr(desired)  # the made-up content of that key


def test_generation_name_depends_only_on_the_certificate_files() -> None:
    assert generation(fake_pki()) == generation(dict(reversed(list(fake_pki().items()))))
    assert generation(fake_pki()) != generation(fake_pki(peer_key=b"other"))
    assert len(generation(fake_pki())) == 16
    link = {entry.path: entry.target for entry in spec().links}["/etc/etcd/pki/current"]
    assert link == generation(fake_pki())


def test_programs_are_links_into_the_release() -> None:
    """A rollback then only changes a symlink. 3.4 has no etcdutl."""
    links = {entry.path: entry.target for entry in spec().links}
    assert links["/usr/local/bin/etcdutl"] == "/opt/etcd/v3.6.14/etcdutl"
    old = {entry.path for entry in spec(parse_inventory(version="3.4.45")).links}
    assert "/usr/local/bin/etcdctl" in old
    assert "/usr/local/bin/etcdutl" not in old


def test_no_bin_directory_changes_its_mode() -> None:
    """Other programs share that directory, so it is not among the directories whose mode a deploy sets."""
    for place in ("/usr/local/bin", "/opt/bin", "/srv/bin"):
        desired = spec(parse_inventory(extra=f"paths: {{bin: {place}}}\n"))
        assert place not in {d.path for d in desired.dirs}
        assert f"{place}/etcd" in {link.path for link in desired.links}


def test_identity_file_is_written_first_and_linked_once_the_member_exists() -> None:
    """The identity file names the member. The link /etc/etcd/member to it says that the member has run."""
    new = spec(identity=b"{}")
    existing = spec(identity=b"{}", state="existing")
    assert file(new, "/etc/etcd/identity").data == b"{}"
    assert "/etc/etcd/member" not in {link.path for link in new.links}
    assert {link.path: link.target for link in existing.links}["/etc/etcd/member"] == "identity"
    assert "/etc/etcd/identity" not in {f.path for f in spec().files}


def test_paths_and_user_are_followed_everywhere() -> None:
    where = "paths: {bin: /b/bin, config: /b/conf, data: /b/data, wal: /b/wal}\nuser: kv\n"
    desired = spec(parse_inventory(extra=where), identity=b"{}")
    text = "".join(f.data.decode() for f in desired.files)
    everything = text + repr(desired.dirs) + repr(desired.links)
    for default in ("/usr/local/bin", "/etc/etcd/", "/var/lib/etcd"):
        assert default not in everything
    assert "User=kv\nGroup=kv\n" in text
    assert "'etcd'" not in everything  # no owner or group is the default one


def test_same_inventory_gives_the_same_host_spec() -> None:
    assert spec() == spec()


def test_the_unit_carries_the_digest() -> None:
    """The environment of a running process then shows which configuration it was started with."""
    desired = spec()
    assert f"\nEnvironment=ETCDCTL_REMOTE_DIGEST={desired.digest}\n" in file(desired, UNIT).data.decode()
    assert len(desired.digest) == 64


@pytest.mark.parametrize(
    "changed",
    [
        {"state": "existing"},
        {"token": "other"},
        {"identity": b"{}"},
    ],
)
def test_bootstrap_only_flags_do_not_change_the_restart_digest(changed: dict[str, str | bytes]) -> None:
    """initial-cluster-state and related flags change once a cluster has formed, but a running etcd does not read them."""
    assert spec(**changed).digest == spec().digest


@pytest.mark.parametrize("leaf", ["server_crt", "server_key", "peer_crt", "peer_key", "etcdctl_crt"])
def test_new_leaf_certificates_do_not_change_the_restart_digest(leaf: str) -> None:
    """etcd reads them at every handshake."""
    assert spec(files=fake_pki(**{leaf: b"renewed"})).digest == spec().digest


@pytest.mark.parametrize("bundle", ["ca_crt", "peer_ca_crt"])
def test_new_ca_bundle_changes_the_restart_digest(bundle: str) -> None:
    """etcd reads trusted CAs once, at start."""
    assert spec(files=fake_pki(**{bundle: b"old and new"})).digest != spec().digest


@pytest.mark.parametrize(
    "extra",
    [
        "settings: {snapshot-count: 5000}\n",
        "service: {LimitNOFILE: 1024}\n",
        "service: {Nice: null}\n",
        "service: {Environment: GOGC=50}\n",
        "paths: {data: /data/etcd}\n",
        "paths: {wal: /wal}\n",
        "paths: {config: /etc/kv}\n",
        "paths: {bin: /opt/bin}\n",
        "ports: {metrics: 2381}\n",
        "ports: {client: 4001}\n",
        "user: kv\n",
    ],
)
def test_startup_settings_change_the_restart_digest(extra: str) -> None:
    assert spec(parse_inventory(extra=extra)).digest != spec().digest


def test_new_release_or_drop_in_changes_the_restart_digest() -> None:
    cluster = parse_inventory()
    newer = replace(cluster, version=replace(cluster.version, patch=15))
    assert spec(newer).digest != spec().digest
    assert spec(dropins="abc").digest != spec().digest


def test_ssh_settings_and_node_order_do_not_change_the_restart_digest() -> None:
    extra = "ssh: {user: ops, port: 2222}\nrelease: {url: 'https://mirror/etcd'}\npki: {leaf_days: 30}\n"
    assert spec(parse_inventory(extra=extra)).digest == spec().digest

    cluster = parse_inventory()
    reordered = replace(cluster, nodes=tuple(reversed(cluster.nodes)))
    same = host_spec(reordered, reordered.node("n1"), Membership("t", "new", fake_pki()), Platform())
    assert same == spec()


def test_another_node_changes_only_bootstrap_settings() -> None:
    """Adding a node rewrites the units of the other nodes, and restarts none of them."""
    cluster = parse_inventory()
    grown = replace(
        cluster, nodes=(*cluster.nodes, replace(cluster.nodes[0], name="n4", address="10.0.0.14"))
    )
    assert spec(grown).digest == spec().digest
    assert file(spec(grown), UNIT) != file(spec(), UNIT)


def test_secrets_and_plain_bytes_hash_alike() -> None:
    assert generation({"a.key": Secret(b"x")}) == generation({"a.key": b"x"})
