"""The files that one client should have. As on nodes, each set is a directory behind the link `current`. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from dataclasses import dataclass

from ..values.secret import Login, Secret
from . import client_config
from .client_config import TlsFiles
from .host.hostspec import generation
from .host.spec import FileSpec
from .inventory.model import ClientSpec, ClusterSpec
from .monitoring import files as monitoring

CURRENT = "current"
LOADED = "loaded"
"""The link to the set with which the client was last reloaded. So a killed run's reload is made up for."""
CA = "ca.crt"
CERTIFICATE = "client.crt"
KEY = "client.key"
ENDPOINTS = "endpoints"
PASSWORD = "password"  # noqa: S105 - a file name
SOURCE = "source"
"""Names the cluster and the client, so that two never overwrite each other's files."""


@dataclass(frozen=True)
class ClientSecrets:
    """What a client proves itself with, and the CAs that it trusts."""

    bundle: bytes
    certificate: bytes
    key: Secret
    login: Login | None = None


@dataclass(frozen=True)
class ClientFiles:
    """One set of files."""

    name: str
    """Of its directory: the same files, the same name."""
    files: tuple[FileSpec, ...]


def source(cluster: ClusterSpec, client: ClientSpec) -> str:
    """Return the text of the file `SOURCE`."""
    return f"etcdctl-remote {cluster.name} {client.name}"


def client_files(
    cluster: ClusterSpec, client: ClientSpec, own: ClientSecrets, members: Mapping[str, str]
) -> ClientFiles:
    """Say which files a client should have. `members` has the client URL of each."""
    texts = {
        SOURCE: source(cluster, client),
        ENDPOINTS: ",".join(members.values()),
        **_config(cluster, client, own, members),
    }
    contents: dict[str, bytes | Secret] = {name: f"{text}\n".encode() for name, text in texts.items()}
    contents |= {CA: own.bundle, CERTIFICATE: own.certificate, KEY: own.key}
    if own.login:
        contents |= {"username": own.login.user.encode(), PASSWORD: own.login.password}
        contents |= {
            name: Secret(f"{text}\n".encode()) for name, text in texts.items() if name == "patroni.yml"
        }
    name = generation(contents)
    private = (0o640 if client.group else 0o600, "root", client.group or "root")
    return ClientFiles(
        name,
        tuple(
            FileSpec(f"{client.to}/{name}/{file}", content, *(private if isinstance(content, Secret) else ()))
            for file, content in sorted(contents.items())
        ),
    )


def _config(
    cluster: ClusterSpec, client: ClientSpec, own: ClientSecrets, members: Mapping[str, str]
) -> dict[str, str]:
    """Return the pieces of configuration for the client's kind, by file name."""
    place = f"{client.to}/{CURRENT}"
    endpoints = list(members.values())
    files = TlsFiles(*(f"{place}/{name}" for name in (CA, CERTIFICATE, KEY)))
    if client.kind == "patroni":
        return {"patroni.yml": client_config.patroni(endpoints, files, own.login)}
    if client.kind == "apiserver":
        return {
            "kubeadm.yaml": client_config.kubeadm(endpoints, files),
            "kube-apiserver.env": client_config.apiserver(endpoints, files),
        }
    if client.kind == "prometheus":
        return monitoring.files(cluster, members, files, f"{place}/")
    settings = zip(("ENDPOINTS", "CACERT", "CERT", "KEY"), (",".join(endpoints), *files), strict=True)
    return {"etcdctl.env": "\n".join(f"ETCDCTL_{name}={shlex.quote(value)}" for name, value in settings)}
