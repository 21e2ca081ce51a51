"""Find where a host's former address is still used, in a cluster that we do not manage. Only reads."""

import shlex
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace

from ....desired.inventory.model import ClusterSpec
from ....engine.installation.discovery.found import FoundEtcd
from ....observed.certificates.attached import wrong_names
from ....observed.certificates.on_node import NodeCertificates
from ....observed.certificates.report_model import restated
from ....observed.connectivity.attempt import Destination, try_port
from ....observed.connectivity.wire import LINK_SECONDS
from ....observed.diagnosis.start_sources import SourceKind, StartSource, launch
from ....observed.host.addresses import CLIENT_URLS, PEER_URLS, addresses_in
from ....observed.host.owners_files import ROOT, read_files
from ....observed.member.member_state import Member
from ....observed.state import ClusterState
from ....remote.host import Host
from ....remote.runners import KUBEADM_ETCD, Runner, StaticPod, Unit
from ....values.basis import Basis
from ....values.finding import Finding, Layer, Trait, anywhere, consequences
from ....values.fix import Fix, by_hand, on_host, run, see, steps, when
from ....values.groups import grouped
from .connections import AttachedConnections
from .member_update import update_command

_CONSEQUENCES = (
    "unhealthy", "no-peer-link", "client-url-fails", "client-port-closed", "wrong-certificate", "new-address",
    "first-identity", "not-in-inventory",
)  # fmt: skip
"""The codes of what fails while a member uses an address that its host has lost. Wrong data is never among them."""


@dataclass(frozen=True)
class AddressCheck:
    """Compares the addresses of each host with those of its member. It runs commands on a host only if they differ."""

    cluster: ClusterSpec
    state: ClusterState
    certificates: Mapping[str, NodeCertificates]
    hosts: Mapping[str, Host]
    connections: AttachedConnections

    def faults(self, host: Host) -> list[Finding]:
        """List a host's faults in the order of repair. Wrong settings are reported alone: the other checks rely on them.

        A fault's topic is the member's URL for clients, where that may be another than the inventory's.
        """
        etcd = self.connections.members[host.name].etcd
        former = self._former_addresses(host, etcd)
        still_set = former & etcd.addresses.in_settings(CLIENT_URLS, PEER_URLS)
        if still_set:
            return [_fault_in_settings(host, etcd, address) for address in sorted(still_set)]
        return [
            *self._in_certificates(host.name, etcd),
            *self._in_member_list(host.name, etcd, former),
            *self._in_inventory(host.name, etcd, former),
        ]

    def _listed_member(self, name: str) -> Member | None:
        member_id = self.state.hosts[name].data_member_id
        return next((member for member in self.state.last_members if member.id == member_id), None)

    def _former_addresses(self, host: Host, etcd: FoundEtcd) -> set[str]:
        """Find the member's addresses that the host no longer has.

        An address at which SSH reaches the host, or at which the peer port answers, is behind NAT and does not count.
        """
        if etcd.addresses.unbindable or not self.state.hosts[host.name].unit.running:  # no port to test
            return etcd.addresses.unbindable  # those that etcd is told to listen on, but cannot
        node = self.cluster.node(host.name)
        member = self._listed_member(host.name)
        known_by = {node.advertised, *addresses_in(member.peer_urls if member else ())}
        doubtful = etcd.addresses.doubtful(known_by) - {node.host}  # on no interface of the host
        # Test from another host: some NAT devices do not forward a host's connection to itself.
        source = next((other for other in self.hosts.values() if other is not host), host)
        return {address for address in doubtful if _is_silent(source, address, self.cluster.ports.peer)}

    def _in_certificates(self, name: str, etcd: FoundEtcd) -> Iterator[Finding]:
        files = self.certificates[name].attached_files if name in self.certificates else ()
        by_path = {file.path: file for file in files if file.missing_addresses}  # two roles may share a file
        for file in by_path.values():
            finding = restated(wrong_names(name, file), file.path, other_code="wrong-certificate")
            is_served = file.path == etcd.flags.get("cert-file")
            blocks_clients = is_served and bool(_client_url(etcd, file.missing_addresses))
            yield _with_consequences(finding.on(name), blocks_clients=blocks_clients)

    def _in_member_list(self, name: str, etcd: FoundEtcd, former: set[str]) -> Iterator[Finding]:
        member = self._listed_member(name)
        new_urls = etcd.addresses.urls(PEER_URLS)
        if not (member and new_urls and former & addresses_in(member.peer_urls)):
            return
        problem = f"the member list still has its peer URL {','.join(member.peer_urls)}, where no other member can reach it"
        details = (f"etcd reads {PEER_URLS} only at its first start",)
        finding = Finding("new-address", problem, self._advise_update(name, member, new_urls), details)
        yield _with_consequences(finding.on(name))

    def _advise_update(self, name: str, member: Member, urls: list[str]) -> Fix:
        if member.learner:  # an update would make it a voter, in older versions
            return by_hand("stop this learner").then(run("remove-node", name=name)).also("add it again")
        if not self.state.serving:
            return when(
                "if the others cannot form the quorum that a change of the list needs", run("recover")
            )
        via = name if name in self.state.serving else min(self.state.serving)
        return on_host(via, update_command(self.hosts[via], self.connections, member.id, urls))

    def _in_inventory(self, name: str, etcd: FoundEtcd, former: set[str]) -> Iterator[Finding]:
        old = self.cluster.node(name).advertised
        if old in former:
            new = min(etcd.addresses.in_settings(PEER_URLS), default="its new address")
            problem = f"{self.cluster.source.name} still has its former address {old}"
            finding = Finding(
                "new-address", problem, by_hand(f"replace it with {new}"), topic=_client_url(etcd, [new])
            )
            yield _with_consequences(finding.on(name))


def _with_consequences(finding: Finding, *, blocks_clients: bool = False) -> Finding:
    explains = consequences(finding.nodes, *_CONSEQUENCES) | anywhere("no-cause-found")
    traits = Trait.BLOCKS_CLIENTS if blocks_clients else Trait.NONE
    return replace(finding, basis=Basis.CERTAIN, layer=Layer.IDENTITY, explains=explains, traits=traits)


def _is_silent(source: Host, address: str, port: int) -> bool:
    return not try_port(source, Destination(address, port, LINK_SECONDS, may_relay=False)).connected


def _client_url(etcd: FoundEtcd, addresses: Collection[str]) -> str:
    """Find a URL for clients that has one of these addresses; empty if none has."""
    urls = (*etcd.addresses.urls(CLIENT_URLS), *etcd.addresses.urls("listen-client-urls"))
    return next((url for url in urls if addresses_in([url]).intersection(addresses)), "")


def _fault_in_settings(host: Host, etcd: FoundEtcd, old: str) -> Finding:
    files = _files_of_settings(host, etcd)
    by_file = grouped((files.get(flag, ""), flag) for flag in etcd.addresses.settings_with(old))
    places = "; ".join(f"{', '.join(flags)} in {file or etcd.runner}" for file, flags in by_file.items())
    command = _replace_command(etcd, old, by_file)
    correction = on_host(host.name, command) if command else f"correct {places}, and restart etcd"
    fix = steps(
        by_hand("give the host that address back").or_else(correction),
        when("afterwards", see("status").which("checks the certificates and the stored peer URL")),
    )
    problem = f"does not have the address {old}, but etcd is set to it: {places}"
    finding = Finding("new-address", problem, fix, topic=_client_url(etcd, [old]))
    return _with_consequences(finding.of(host.name), blocks_clients=bool(finding.topic))


def _files_of_settings(host: Host, etcd: FoundEtcd) -> dict[str, str]:
    """Find the file that sets each flag. Those of a container or a start script are left out."""
    if etcd.platform and etcd.platform.has_api_server:
        return {}  # a distribution of Kubernetes writes its files anew at each start
    if etcd.config_file:
        return dict.fromkeys(etcd.flags, etcd.config_file)
    if isinstance(etcd.runner, StaticPod):
        manifest = KUBEADM_ETCD.stopped_manifest if etcd.runner.stopped else KUBEADM_ETCD.manifest
        return dict.fromkeys(etcd.flags, manifest)
    texts = read_files(host, ROOT, "whole", etcd.unit_files, secret=True)
    units = [
        StartSource(SourceKind.UNIT, path, text.decode(errors="replace")) for path, text in texts.items()
    ]
    start = launch(units, ())  # the flags and variables that these unit files give etcd
    in_units = {flag: setting.source.file for flag, setting in {**start.variables, **start.flags}.items()}
    return {**in_units, **etcd.environment_files}


def _replace_command(etcd: FoundEtcd, old: str, files: Collection[str]) -> str:
    """Build a sed command for the settings; empty if the new address or a file is unknown, or a flag has both addresses."""
    new = etcd.addresses.successor(old)
    flags_with_both = set(etcd.addresses.settings_with(old)) & set(etcd.addresses.settings_with(new))
    if not new or flags_with_both or any(shlex.quote(file) != file for file in files):
        return ""
    pattern = old.replace(".", "[.]")
    return _sed_command(etcd.runner, rf"'s/\b{pattern}\b/{new}/g' {' '.join(files)}")


def _sed_command(runner: Runner, arguments: str) -> str:
    if isinstance(runner, StaticPod):  # sed keeps no backup here, because kubelet would run it as a manifest
        return f"sudo sed -i {arguments}"
    if isinstance(runner, Unit):
        restart = f"sudo systemctl daemon-reload && sudo systemctl --no-block restart {runner}"
        return f"sudo sed -i.old --follow-symlinks {arguments} && {restart}"
    return ""
