"""From a validated inventory to a `ClusterSpec`: defaults are filled in, and paths anchored at the file."""

import os
from pathlib import Path

from ..etcd import settings, versions
from ..host import service
from ..layout import Layout
from . import backup_locations, schema, value_checks
from .attached import Attach
from .client_checks import PATRONI_PREFIX
from .durations import parse_duration
from .model import (
    AttachSpec,
    BackupSpec,
    CaKeySpec,
    ClientSpec,
    ClusterSpec,
    ExternalSpec,
    KeepSpec,
    ListenSpec,
    MemberPlace,
    NodeSpec,
    PkiSpec,
    PortsSpec,
    ReleaseSpec,
    ScheduleSpec,
    SharedSpec,
    SshSpec,
    TlsSpec,
)
from .setting_checks import default_key_type


def cluster_spec(model: schema.Inventory, path: Path, warnings: tuple[str, ...]) -> ClusterSpec:
    version = versions.parse_known(model.version)
    base_dir = path.absolute().parent
    archive = _optional_path(model.release.archive, base_dir)
    metrics = model.ports.metrics
    nodes = tuple(_node(model, name, base_dir) for name in model.nodes)
    clients = tuple(_client(model, name, base_dir) for name in model.clients)
    return ClusterSpec(
        name=model.cluster,
        version=version,
        nodes=tuple(node for node in nodes if not model.nodes[node.name].remove),
        source=path,
        release=ReleaseSpec(
            model.release.url,
            str(archive) if archive else None,
            model.release.sha256,
            from_distribution=model.release.source == "distribution",
            fetched_by_hosts=model.release.fetch == "hosts",
        ),
        service=service.resolve(model.service),
        paths=Layout(**model.paths.model_dump()),
        ports=PortsSpec(model.ports.client, model.ports.peer, metrics.port if metrics else None),
        listen=_listen(model.listen, metrics),
        tls=TlsSpec(**model.tls.model_dump()),
        user=model.user,
        pki=_pki(model.pki, model.cluster, base_dir, nodes),
        backup=_backup(model.backup, base_dir),
        warnings=warnings,
        auth=model.auth,
        clients=tuple(client for client in clients if not model.clients[client.name].remove),
        retired_nodes=tuple(node for node in nodes if model.nodes[node.name].remove),
        retired_clients=tuple(client for client in clients if model.clients[client.name].remove),
        managed=model.managed,
        cluster_id=int(model.cluster_id, 16) if model.cluster_id else None,
        attach=_attach(model.attach),
        ssh=_ssh(model.ssh, model.ssh, base_dir),  # without a node's overrides
    )


def _listen(model: schema.Listen, port: schema.MetricsPort | None) -> ListenSpec:
    # `ports.metrics` with `tls: false` is short for this entry in `listen.metrics`.
    http_listeners = [f"http://{value_checks.OWN_ADDRESS}:{port.port}"] if port and not port.tls else []
    return ListenSpec(tuple(model.client), tuple(model.peer), tuple(model.metrics or http_listeners))


def _pki(model: schema.Pki, cluster: str, base_dir: Path, nodes: tuple[NodeSpec, ...]) -> PkiSpec:
    key = model.ca_key
    identity = _optional_path(key.identity, base_dir)
    ca_key = CaKeySpec(key.protect, key.passphrase, tuple(key.recipients), identity)
    simple_fields = model.model_dump(exclude={"names", "ca_key", "external", "shared"})
    if "key" not in model.model_fields_set:  # the inventory does not choose a key type
        simple_fields["key"] = default_key_type(node.settings for node in nodes)
    external = _external(model.external, cluster, base_dir) if model.external else None
    shared = _shared_store(model.shared, base_dir) if model.shared else None
    return PkiSpec(**simple_fields, names=tuple(model.names), ca_key=ca_key, external=external, shared=shared)


def _shared_store(model: schema.Shared, base_dir: Path) -> SharedSpec:
    return SharedSpec(
        _location(model.at, base_dir), tuple(model.recipients), _absolute_path(model.identity, base_dir)
    )


def _location(text: str, base_dir: Path) -> str:
    return text if backup_locations.is_address(text) else str(_absolute_path(text, base_dir))


def _external(model: schema.External, cluster: str, base_dir: Path) -> ExternalSpec:
    folder = model.folder or (None if model.command else f"certs/{cluster}/requests")
    return ExternalSpec(
        trust=_absolute_path(model.trust, base_dir),
        peer_trust=_optional_path(model.peer_trust, base_dir),
        folder=_optional_path(folder, base_dir),
        command=tuple(model.command or ()),
        peer_command=tuple(model.peer_command or ()),
    )


def _backup(model: schema.Backup, base_dir: Path) -> BackupSpec:
    return BackupSpec(
        to=tuple(_location(location, base_dir) for location in model.to),
        encrypt=tuple(model.encrypt),
        identity=_optional_path(model.identity, base_dir),
        keep=KeepSpec(**model.keep.model_dump()),
        max_age=parse_duration(model.max_age, "max_age"),
        schedule=_schedule(model.schedule)
        if isinstance(model.schedule, schema.BackupSchedule)
        else model.schedule,
        with_pki=model.with_pki,
    )


def _schedule(model: schema.BackupSchedule) -> ScheduleSpec:
    every = parse_duration(model.every, "every") if model.every else None
    return ScheduleSpec(every, model.keep, model.days, model.max_size)


def _node(model: schema.Inventory, name: str, base_dir: Path) -> NodeSpec:
    node = model.nodes[name]
    dns_name = node.address if value_checks.is_host_name(node.address or "") else None
    return NodeSpec(
        name=name,
        host=node.host or node.address or "",
        address=None if dns_name else node.address,
        interface=node.interface,
        dns_name=dns_name,
        advertise=node.advertise or dns_name,
        names=tuple(node.names),
        settings=settings.resolve(versions.parse_known(model.version), model.settings, node.settings),
        ssh=_ssh(model.ssh, node.ssh, base_dir),
        written_settings=(model.settings, node.settings),
    )


def _client(model: schema.Inventory, name: str, base_dir: Path) -> ClientSpec:
    client = model.clients[name]
    default = f"{model.cluster}/{name}"
    if client.hosts:
        directory = (client.to or f"{Layout.CLIENTS}/{default}").rstrip("/")
    else:
        directory = str(_absolute_path(client.to or f"clients/{default}", base_dir))
    default_prefixes = [PATRONI_PREFIX] if client.kind == "patroni" else []
    return ClientSpec(
        name=name,
        to=directory,
        kind=client.kind,
        hosts=tuple(
            _client_host(model, host_name, host, base_dir) for host_name, host in client.hosts.items()
        ),
        group=client.group,
        prefixes=tuple(client.prefix or default_prefixes),
        access=client.access,
        is_limited=client.access == "read" or (bool(client.prefix) and "" not in client.prefix),
        reload=client.reload or "",
        ready=client.ready or "",
    )


def _client_host(model: schema.Inventory, name: str, host: schema.ClientHost, base_dir: Path) -> NodeSpec:
    # An entry with no keys but the name of a node: reach the host as that node.
    if name in model.nodes and not host.model_fields_set:
        return _node(model, name, base_dir)
    node = model.nodes.get(name)
    node_host = (node.host or node.address) if node else None
    return NodeSpec(
        name, host.host or host.address or node_host or name, ssh=_ssh(model.ssh, host.ssh, base_dir)
    )


def _ssh(common: schema.Ssh, overrides: schema.Ssh, base_dir: Path) -> SshSpec:
    """Merge the node's keys over the cluster's. A key that the node sets wins, even if it is empty."""
    merged = common.model_dump(exclude_unset=True) | overrides.model_dump(exclude_unset=True)
    merged["jump"] = tuple(merged.get("jump") or ())
    for key in ("key", "known_hosts"):
        merged[key] = _optional_path(merged.get(key), base_dir)
    return SshSpec(**merged)


def _optional_path(text: str | None, base_dir: Path) -> Path | None:
    return None if text is None else _absolute_path(text, base_dir)


def _absolute_path(text: str, base_dir: Path) -> Path:
    """Expand `~`, and anchor a relative path at the inventory."""
    return Path(os.path.normpath(base_dir / Path(text).expanduser()))


def _attach(section: Attach) -> AttachSpec:
    places = {node: MemberPlace(place.run_by, place.data_dir) for node, place in section.members.items()}
    return AttachSpec(**section.model_dump(exclude={"members"}), members=places)
