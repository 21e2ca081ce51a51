"""Build the commands with which the owner of a cluster changes a member, such as its stored peer URLs."""

import json
import posixpath
import shlex
from collections.abc import Sequence

from .... import scripts
from ....observed.certificates.pem_files import parse_bundle
from ....observed.host.addresses import CLIENT_URLS
from ....remote.host import Command, Host
from ....values import untrusted
from .connections import AttachedConnections, AttachedMember


def update_command(host: Host, connections: AttachedConnections, member_id: int, urls: Sequence[str]) -> str:
    """Build the command that sets a member's peer URLs. Without etcdctl, as under kubeadm, curl calls the JSON gateway."""
    member = connections.members[host.name]
    etcdctl = find_etcdctl(host, member)
    if etcdctl or connections.logs_in or not _has_gateway(member):  # the curl command below cannot log in
        options = etcdctl_options(connections, host.name, _endpoint(member))
        request = ["member", "update", f"{member_id:x}", "--peer-urls", ",".join(urls)]
        return as_user(client_user(member), [etcdctl or "etcdctl", *options, *request])
    body = json.dumps({"ID": str(member_id), "peerURLs": urls}, separators=(",", ":"))
    url = f"{_endpoint(member)}/v3/cluster/member/update"
    curl = ["curl", "-fsS", *_tls_options(member, url, skip_verify="--insecure"), "-d", body, url]
    return as_user(client_user(member), curl)


def etcdctl_command(host: Host, connections: AttachedConnections, words: Sequence[str]) -> str:
    """Build an etcdctl command for this host's member. A host without etcdctl can run the one in the member's container."""
    member = connections.members[host.name]
    in_container = f"/proc/{member.etcd.pid}/root/usr/local/bin"
    etcdctl = find_etcdctl(host, member) or _etcdctl_in(host, in_container) or "etcdctl"
    options = etcdctl_options(connections, host.name, _endpoint(member))
    return as_user(client_user(member), [etcdctl, *options, *words])


def etcdctl_options(connections: AttachedConnections, node: str, url: str) -> list[str]:
    """List the options with which etcdctl on this node reaches the member at `url`."""
    tls = _tls_options(connections.members[node], url, skip_verify="--insecure-skip-tls-verify")
    login = ["--user", "root"] if connections.logs_in else []
    return ["--endpoints", url, *tls, *login]


def find_etcdctl(host: Host, member: AttachedMember) -> str:
    """Return the path of the host's etcdctl; empty if it has none."""
    in_container = member.etcd.mounts is not None
    return _etcdctl_in(host, folder="" if in_container else posixpath.dirname(member.etcd.program))


def _etcdctl_in(host: Host, folder: str) -> str:
    command = Command(scripts.load("attach/find_etcdctl"), (folder,), "look for etcdctl", writes=False)
    return untrusted.line(host.run(command).text.strip())


def _has_gateway(member: AttachedMember) -> bool:
    """Whether etcd's JSON gateway is on. With a config file, it is off by default in some versions."""
    default = "false" if member.etcd.config_file else "true"
    return member.etcd.flags.get("enable-grpc-gateway", default) == "true"


def _endpoint(member: AttachedMember) -> str:
    """Choose a URL that the member's certificate is valid for, because etcdctl and curl check its names."""
    located_url = member.endpoint.geturl()
    served = parse_bundle(member.access.server_pem)
    if not served or member.endpoint.hostname in served[0].names:
        return located_url
    return next(iter(member.etcd.addresses.urls(CLIENT_URLS)), located_url)


def _tls_options(member: AttachedMember, url: str, skip_verify: str) -> list[str]:
    """List the TLS options, which etcdctl and curl share. `skip_verify` is the tool's option for no CA (`auto-tls`)."""
    if url.startswith("http:"):
        return []
    flags = member.etcd.flags
    ca = flags.get("trusted-ca-file") or flags.get("cert-file")
    options = ["--cacert", ca] if ca else [skip_verify]
    if files := member.access.client_files:
        options += ["--cert", files.certificate, "--key", files.key]
    elif member.endpoint.scheme == "http" and "key-file" in flags:  # we use http, and so borrowed none
        options += ["--cert", flags.get("cert-file", ""), "--key", flags["key-file"]]
    return options


def client_user(member: AttachedMember) -> str:
    """Choose who runs a request: the reader of the client key, or else etcd's user, who may own the program."""
    files = member.access.client_files
    return files.reader if files else member.etcd.user


def as_user(user: str, words: Sequence[str]) -> str:
    if user in ("0", "root"):
        return shlex.join(["sudo", *words])
    return shlex.join(["sudo", "-u", f"#{user}" if user.isdecimal() else user, *words])  # `#` marks a user ID
