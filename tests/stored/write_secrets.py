"""Have a released version write all that holds keys. Its own Python runs this file, which may be 3.11.

Usage: `python write_secrets.py SNAPSHOT FOLDER…`. Each folder has an inventory, and gets what a `deploy` would store
beside it. `written.json` then says what the release has made, and what it would put on the hosts.

No format is known here: this only calls the release's code. `find` has the places and names that this code has had.
"""

import hashlib
import importlib
import json
import shutil
import sys
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace

import etcdctl_remote
from etcdctl_remote.observed.state import HostState
from etcdctl_remote.pki.store import Store

PACKAGE = Path(etcdctl_remote.__file__).parent
NOW = datetime.now(UTC)


def find(*patterns):
    """Import the release's module whose path ends like one of the patterns; None if it has none."""
    paths = [path for pattern in patterns for path in PACKAGE.rglob(pattern)]
    if not paths:
        return None
    (path,) = paths
    return importlib.import_module(".".join(path.relative_to(PACKAGE.parent).with_suffix("").parts))


def either(owner, *names):
    return next(getattr(owner, name) for name in names if hasattr(owner, name))


def describe_host(cluster, generation, node):
    desired = either(find("desired_state.py", "wish.py"), "DesiredState", "Wish")(cluster, generation, {})
    spec = desired.spec(node, HostState(node.name, arch="amd64"), formed=True)
    return {
        "files": [(file.path, file.data.decode(), file.mode, file.owner, file.group) for file in spec.files],
        "dirs": [(place.path, place.mode, place.owner, place.group) for place in spec.dirs],
        "links": [(link.path, link.target) for link in spec.links],
        "flags": sorted(spec.flags),
        "digest": spec.digest,
    }


def write_clients(cluster, store, generation):
    """Store the clients' passwords and certificates. Return the files that each client gets, by name."""
    clients = find("clients/desired.py")
    certificates = find("client_certificates.py")
    certificates.issue(store, cluster, generation, cluster.clients, NOW)
    endpoints = {node.name: cluster.client_url(node) for node in cluster.nodes}
    desired = clients.DesiredClients(
        cluster, generation, True, {}, certificates.newest(store), endpoints=endpoints
    )
    desired = clients.with_logins(desired, clients.Accounts(), renew=False)
    clients.passwords.write(store, desired.logins)
    return {
        client.name: {file.path: file.data.decode() for file in desired.files(client).files}
        for client in cluster.clients
    }


def fill_backups(store, folder, snapshot):
    """Give each recorded manifest this snapshot, and sign it if the release signs."""
    checksum = hashlib.sha256(snapshot.read_bytes()).hexdigest()
    size = snapshot.stat().st_size
    provenance = find("provenance.py")
    for path in folder.glob("backups/*.json"):
        manifest = find("manifest.py").Manifest.decode(path.read_bytes(), path.name)
        manifest = replace(manifest, size=size, sha256=checksum, stored_size=size, stored_sha256=checksum)
        if provenance:
            signer = either(store, "ensure_backup_signer", "signer")()
            manifest = either(provenance, "sign_manifest", "signed")(manifest, signer)
        path.write_bytes(manifest.encode())
        shutil.copy(snapshot, path.with_name(manifest.name))


def share(cluster, store, record_file):
    """Write the store to `pki.shared`, and enter that in a host's recorded `last-change`."""
    shared_store = find("shared_store.py")
    certificates_in_use, text = record_file.read_text("utf-8").splitlines()
    record = find("change_record.py").decode(text, cluster.name)
    (recipient,) = cluster.pki.shared.recipients
    listed = {shared_store.recipient_key(recipient): record.inventory["nodes.n1"]}
    record = replace(record, inventory={**record.inventory, **listed})
    session = SimpleNamespace(
        cluster=cluster,
        certs=SimpleNamespace(store=lambda: store),
        ui=SimpleNamespace(password=None, tell=print),
    )
    record = replace(record, shared=shared_store.publish(session, record, record.store.number))
    record_file.write_text(f"{certificates_in_use}\n{record.encode()}\n", "utf-8")


def write(folder, snapshot):
    cluster = find("inventory/reader.py", "desired/inventory.py").load(folder / "inventory.yaml")
    store = Store.beside(cluster)
    store.save(store.prepare(cluster, NOW))
    generation = store.load()
    written = {"hosts": {node.name: describe_host(cluster, generation, node) for node in cluster.nodes}}
    if getattr(cluster, "clients", ()):
        written["clients"] = write_clients(cluster, store, generation)
    fill_backups(store, folder, snapshot)
    if getattr(cluster.pki, "shared", None):
        share(cluster, store, next(folder.rglob("last-change")))
    if history := find("pki/history.py"):
        written["parts"] = history.parts(store.root, generation)
    (folder / "written.json").write_text(json.dumps(written), "utf-8")


if __name__ == "__main__":
    for name in sys.argv[2:]:
        write(Path(name), snapshot=Path(sys.argv[1]))
