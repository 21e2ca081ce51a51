"""The certificate store of an adopted cluster: the members' own certificates, and no key of a CA unless it is imported.

A port without TLS gets a CA of our own. The certificates of that CA lie unused on the hosts until `tls` is turned on.
"""

from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime

from ...engine.session.session import Session
from ...errors import Refused, UsageError
from ...observed.state import ClusterState
from ...pki.archive import StoreArchive, write
from ...pki.authority import Authority, Credential, key_pem, load_key
from ...pki.crl import Port
from ...pki.generation import Authorities, Generation, Slot, from_cas
from ...pki.inspect import read_leaf
from ...pki.renewal import new_authority, renew_leaves
from ...remote.host import Host
from ...values.secret import Secret
from ..certificates import from_hosts, from_nodes
from ..certificates.init import Imports, read_imports
from ..certificates.restore import signing_key_file, staging_store, swap_in
from .certificate_files import KIND_OF_PORT
from .read_hosts import RunningMembers, refuse_unadoptable
from .running_etcd import RunningEtcd, read_files

_EMPTY_STORE_MARKER = ("-",)  # the `change_marker` of an empty store; saving refuses if the store differs


def build_generation(
    session: Session, state: ClusterState, running: RunningMembers, imports: Imports
) -> Generation:
    """Build the store in memory: from our own files once all hosts have them, and until then from the old installation."""
    cluster = session.cluster
    current = session.certs.load()
    now = datetime.now(UTC)
    formed = current.formed if current else None  # the cluster that this store has seen running
    if formed and state.cluster_ids and formed.cluster_id not in state.cluster_ids:
        raise Refused.unchanged(
            f"certs/{cluster.name} belongs to another {formed}",
            "use another `cluster:` name, or put this inventory into its own folder. If this cluster was "
            f"restored or recovered during an adoption, run `adopt --undo`, move certs/{cluster.name} aside, and run "
            "`adopt` again",
        )
    imported, _ = read_imports(cluster, imports, now)
    all_have_our_files = all(host.token for host in state.hosts.values())  # only our unit has a token
    if not all_have_our_files:
        stored = current.authorities.by_port if current else {}
        return _build_from_installations(session, running, {**stored, **imported}, imported)
    if current is None or any(host.token != current.token for host in state.hosts.values()):
        current = from_hosts.read_generation(session, state.hosts)
    cas = {
        port: _add_key(port, ca, local_cas=imported, imported=imported)
        for port, ca in current.authorities.distinct.items()
    }
    if cas == current.authorities.distinct:
        return current
    return replace(
        current,
        authorities=Authorities(cas["client"], cas.get("peer")),
        unsaved_changes=("the key of the CA",),
    )


def _build_from_installations(
    session: Session,
    running: RunningMembers,
    local_cas: Mapping[Port, Authority],
    imported: Mapping[Port, Authority],
) -> Generation:
    """Build the store from the certificates of the old installations.

    `local_cas` are the CAs whose keys this computer may have: those of an earlier run, and those `imported` with --import.
    """
    cluster = session.cluster
    now = datetime.now(UTC)
    has_one_ca = cluster.pki.peer_ca == "same"
    trusted = next(iter(running.values())).certificates.trusted  # CA bundles by TLS port; equal on all hosts
    with refuse_unadoptable(
        "issue new certificates with the tool that installed the cluster, then run the task again"
    ):
        by_node = session.fleet.each(
            lambda host: _read_credentials(host, running[host.name]), doing="read the members' keys"
        )
        credentials = {slot: pair for of_node in by_node.values() for slot, pair in of_node.items()}
        leaves = {
            slot: read_leaf(credential.certificate_pem, credential.key_pem)
            for slot, credential in credentials.items()
        }
        cas: dict[Port, Authority] = {}
        for port, kind in KIND_OF_PORT.items():
            if port in trusted:
                signed = [leaf for (_, its_kind), leaf in leaves.items() if its_kind is kind or has_one_ca]
                ca = from_nodes.authority_of(signed, trusted[port])
                cas[port] = _add_key(port, ca, local_cas, imported)
            else:  # a port without TLS
                cas[port] = imported.get(port) or new_authority(cluster, port, now)
    with_cas_only = from_cas(Authorities(cas["client"], None if has_one_ca else cas["peer"]))
    adopted = replace(
        with_cas_only,
        ca_bundle=trusted.get("client", with_cas_only.ca_bundle),
        peer_ca_bundle=trusted.get("peer", with_cas_only.peer_ca_bundle),
        credentials=credentials,
        leaves=leaves,
        unsaved_changes=("the certificates of the adopted members",),
    )
    return renew_leaves(replace(adopted, state_when_read=_EMPTY_STORE_MARKER), cluster, now)


def _read_credentials(host: Host, etcd: RunningEtcd) -> dict[Slot, Credential]:
    files = etcd.certificates.leaves
    paths = [file.key_path for file in files.values()]
    with refuse_unadoptable():
        keys = read_files(host, etcd.pid, "whole", paths, secret=bool(files))
    try:
        pems = [key_pem(load_key(Secret(key))) for key in keys]
    except ValueError, TypeError:  # the error's text could contain a key
        raise Refused(f"{host.name}: a key of the member is encrypted, or is neither RSA nor ECDSA") from None
    return {
        (host.name, kind): Credential(file.pem, pem)
        for (kind, file), pem in zip(files.items(), pems, strict=True)
    }


def _add_key(
    port: Port, ca: Authority, local_cas: Mapping[Port, Authority], imported: Mapping[Port, Authority]
) -> Authority:
    """Add the CA's key if this computer has it. UsageError if `--import` named another CA."""
    if port in local_cas and local_cas[port].parsed == ca.parsed:
        return replace(ca, key=local_cas[port].key)
    if port in imported:
        raise UsageError.unchanged(
            f"{imported[port].common_name!r} did not sign the members' {port} certificates",
            f"import {ca.common_name!r} instead, or leave the flag out",
        )
    return ca


def save(session: Session, generation: Generation) -> None:
    """Save this generation as the certificate store. A store with another token is moved aside."""
    store = session.certs.store()
    current = session.certs.load()
    if current and current.token == generation.token:
        session.certs.save(generation)
        return
    with staging_store(store) as new:
        write(StoreArchive(session.cluster.name, signing_key_file(store.root)), new.root)
        new.save(generation)
        swap_in(store, new.root, datetime.now(UTC))
