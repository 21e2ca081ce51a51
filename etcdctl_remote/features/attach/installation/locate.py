"""Find the cluster's member on one host: what runs it, its settings, and its endpoint. Only reads.

What the host shows takes precedence. The inventory's `attach.members` chooses among several etcd, and fills in what
cannot be found on the host.
"""

from dataclasses import dataclass, replace
from pathlib import PurePosixPath
from urllib.parse import SplitResult, urlsplit

from ....desired.inventory.model import ClusterSpec, MemberPlace
from ....engine.installation.discovery.candidates import HostScan
from ....engine.installation.discovery.files import read_settings
from ....engine.installation.discovery.found import FoundEtcd
from ....engine.installation.discovery.search import search
from ....errors import Failed, NotOurs, Problem, Refused
from ....remote.host import Host
from ....remote.runners import MissingRunner
from ....values import untrusted
from .choose import choose, fellow_members, rival_units
from .listeners import endpoint_of
from .on_platforms import find_on_platforms


@dataclass(frozen=True)
class Located:
    """A member. The paths in the flags of its `etcd` are the host's."""

    etcd: FoundEtcd
    endpoint: SplitResult

    @property
    def data(self) -> str:
        return self.etcd.data

    @property
    def wal(self) -> str:
        """The directory with the files of its log."""
        return self.etcd.flags.get("wal-dir", f"{self.data}/member/wal")

    def with_data_in(self, folder: str) -> Located:
        """Return the member as if this folder in its data directory held its data."""
        return replace(self, etcd=replace(self.etcd, flags={"data-dir": f"{self.data}/{folder}"}))


def locate(cluster: ClusterSpec, host: Host) -> Located:
    """Find the member. Raises a `Problem` if the host has none, or several that fit."""
    etcd = _find(cluster, host)
    if etcd.managed_by_us:
        hint = "use the inventory that deployed or adopted it"
        raise NotOurs(f"{host.name}: etcdctl-remote manages this etcd", hint)
    endpoint = urlsplit(cluster.attach.endpoint) if cluster.attach.endpoint else endpoint_of(etcd)
    if not endpoint:
        raise Failed(
            f"{host.name}: {etcd.place_of('listen-client-urls')} names no http or https URL for clients",
            "name the URL with --endpoint when you attach, or as `attach.endpoint` in the inventory",
        )
    return Located(etcd, endpoint)


def _find(cluster: ClusterSpec, host: Host) -> FoundEtcd:
    place = cluster.attach.members.get(host.name, MemberPlace())  # the inventory's `run_by` and `data_dir`
    scan = search(host, untrusted.matching(untrusted.SERVICE, place.run_by))
    candidates = _read_candidates(host, scan, place)
    etcd = choose(cluster, host.name, candidates)
    hidden_unit = _unit_at_work_with_hidden_settings(scan, place, candidates)
    if (
        hidden_unit and place.data_dir and etcd and not etcd.pid
    ):  # nothing shows that the member has moved there
        etcd = None
    if etcd and not etcd.pid and cluster.cluster_id is None:  # no ID would show that it is a leftover
        running = [process for process in _read_processes(host, scan) if process.data != etcd.data]
        etcd = choose(cluster, host.name, [etcd, *running])
    if etcd is None and not (place.run_by or scan.unsupported()):
        candidates = _read_processes(host, scan)
        etcd = choose(
            cluster, host.name, [each for each in candidates if place.data_dir in (None, each.data)]
        )
    if etcd is None and not scan.unsupported():  # try the units that give etcd no settings
        units = scan.last_resorts(place.run_by or "")
        last_resorts = [
            read_settings(host, unit) for unit in units if not hidden_unit or unit.is_run_by(hidden_unit)
        ]
        etcd = choose(cluster, host.name, last_resorts)
        if etcd and not etcd.why_settings_unknown and place.data_dir not in (None, etcd.data):
            why = f"{etcd.runner} gives etcd none: it would not use {place.data_dir}"
            files = " or ".join(etcd.variable_files or etcd.unit_files[:1]) or etcd.runner
            etcd = etcd.without_settings(why, f"correct its settings in {files}")
    if etcd is None:  # only the inventory can still describe the member
        if not place.data_dir:
            raise _not_found(host.name, scan, place, candidates)
        run_by = place.run_by or ""
        without_runner = FoundEtcd(MissingRunner(run_by, place.data_dir), flags={})
        etcd = scan.unit_without_settings(run_by) or without_runner
        etcd = _fill_from_inventory(cluster, host.name, etcd, place.data_dir)
    elif place.data_dir and _may_hide_data_in(etcd, place.data_dir):
        etcd = _fill_from_inventory(cluster, host.name, etcd, place.data_dir)
    elif not etcd.pid and place.data_dir and place.data_dir != etcd.data:  # its settings have changed
        etcd = replace(etcd, former_data=place.data_dir)
    fellows = tuple(other.flags["name"] for other in fellow_members(etcd, candidates))
    rivals = tuple(rival_units(etcd, candidates))
    if hidden_unit and etcd.pid and not etcd.is_run_by(hidden_unit):
        rivals += (hidden_unit,)
    return replace(etcd, host_network=scan.network, fellow_members=fellows, rival_units=rivals)


def _unit_at_work_with_hidden_settings(
    scan: HostScan, place: MemberPlace, candidates: list[FoundEtcd]
) -> str:
    """Name the inventory's unit if systemd still wants it to run, but it shows no etcd, as with a script."""
    is_wanted = any(service.name == place.run_by and service.is_wanted for service in scan.services)
    is_candidate = any(etcd.is_run_by(place.run_by) for etcd in candidates)
    return place.run_by if place.run_by and is_wanted and not is_candidate else ""


def _read_candidates(host: Host, scan: HostScan, place: MemberPlace) -> list[FoundEtcd]:
    """Read the settings of every etcd. A stopped one with a broken config file counts only if it may be the member."""
    found = [*scan.candidates(), *find_on_platforms(host, scan)]
    candidates = []
    for etcd in found:
        try:
            candidates.append(read_settings(host, etcd))
        except Failed:
            may_be_member = etcd.is_run_by(place.run_by) if place.run_by else etcd is found[0]
            if etcd.pid or may_be_member:
                raise
    return candidates


def _read_processes(host: Host, scan: HostScan) -> list[FoundEtcd]:
    processes = (read_settings(host, process) for process in scan.bare_processes())
    return list(filter(endpoint_of, processes))  # a drill's etcd has no port


def _may_hide_data_in(etcd: FoundEtcd, data: str) -> bool:
    """Whether a stopped container hides its data directory, and `data` may be in one of its volumes."""
    if etcd.pid or etcd.has_volume:
        return False
    sources = (etcd.mounts or {}).values()
    is_default = etcd.data.endswith(f"/{etcd.flags['name']}.etcd")  # etcd's default is NAME.etcd
    is_in_volume = any(map(PurePosixPath(data).is_relative_to, sources))
    return etcd.mounts_unknown or bool(etcd.why_settings_unknown) or (is_default and is_in_volume)


def _fill_from_inventory(cluster: ClusterSpec, node: str, etcd: FoundEtcd, data: str) -> FoundEtcd:
    """Complete a member from the inventory, which `attach` has written from the member list."""
    spec = cluster.node(node)
    peer_url = cluster.peer_url(replace(spec, address=spec.address or spec.dns_name or spec.host))
    flags = {"initial-advertise-peer-urls": peer_url, **etcd.flags, "name": node, "data-dir": data}
    return replace(etcd, flags=flags, data_from_inventory=True)


def _not_found(node: str, scan: HostScan, place: MemberPlace, candidates: list[FoundEtcd]) -> Problem:
    if candidates:
        keys = " or ".join(etcd.runner.key for etcd in candidates)
        hint = f"bring that back, or name {keys} instead"
        return Failed(f"{node}: no etcd was found in {place.run_by}", hint)
    if where := scan.unsupported():
        hint = "use that platform's own tools"
        return Refused(f"{node}: etcd runs in {where}, which is not supported", hint)
    return Failed(
        f"{node}: no etcd was found in a process, a unit, a static pod, or a container of root's Docker or Podman",
        "if its manifest was moved away, its unit is masked or its container engine is stopped, undo that. If only its "
        "data is left, attach with --data-dir",
    )
