"""The files that one client should have, in `client.to/HASH/`. The link `current` selects one such set of files. Pure."""

import shlex
from collections.abc import Mapping
from dataclasses import dataclass

from ...desired import client_config
from ...desired.client_config import TlsFiles
from ...desired.host.build_host_spec import generation
from ...desired.host.spec import FileSpec
from ...desired.inventory.model import ClientSpec, ClusterSpec
from ...values.secret import Login, Secret
from ..monitoring import files as monitoring

CURRENT = "current"
LOADED = "loaded"
"""The link to the set that the client last reloaded. If it differs from `CURRENT`, a killed run left a reload undone."""
CA = "ca.crt"
CERTIFICATE = "client.crt"
KEY = "client.key"
ENDPOINTS = "endpoints"
PASSWORD = "password"  # noqa: S105 - a file name
SOURCE = "source"
"""The file that names the cluster and the client, so that two clients never overwrite each other's files."""


@dataclass(frozen=True)
class ClientSecrets:
    """A client's credentials, and the CAs that it trusts."""

    bundle: bytes  # the CA certificates
    certificate: bytes
    key: Secret
    login: Login | None = None


@dataclass(frozen=True)
class ClientFiles:
    name: str
    """The name of the set's directory, which is a hash of the files."""
    files: tuple[FileSpec, ...]


def source(cluster: ClusterSpec, client: ClientSpec) -> str:
    return f"etcdctl-remote {cluster.name} {client.name}"


def client_files(
    cluster: ClusterSpec,
    client: ClientSpec,
    secrets: ClientSecrets,
    members: Mapping[str, str],
    kept: Mapping[str, bytes] = frozendict(),
) -> ClientFiles:
    """Say which files a client should have. `members` has each member's client URL, and `kept` files that stay."""
    texts = {
        SOURCE: source(cluster, client),
        ENDPOINTS: ",".join(members.values()),
        **_config(cluster, client, secrets, members),
    }
    contents: dict[str, bytes | Secret] = {name: f"{text}\n".encode() for name, text in texts.items()}
    contents |= {name: content for name, content in kept.items() if name in texts}
    contents |= {CA: secrets.bundle, CERTIFICATE: secrets.certificate, KEY: secrets.key}
    if secrets.login:
        contents |= {"username": secrets.login.user.encode(), PASSWORD: secrets.login.password}
        if "patroni.yml" in texts:  # this file then holds the password
            contents["patroni.yml"] = Secret(f"{texts['patroni.yml']}\n".encode())
    name = generation(contents)  # a hash of the contents
    secret_mode = 0o640 if client.group else 0o600
    files = []
    for file, content in sorted(contents.items()):
        path = f"{client.to}/{name}/{file}"
        if isinstance(content, Secret):
            files.append(FileSpec(path, content, secret_mode, group=client.group or "root"))
        else:
            files.append(FileSpec(path, content))
    return ClientFiles(name, tuple(files))


def _config(
    cluster: ClusterSpec, client: ClientSpec, secrets: ClientSecrets, members: Mapping[str, str]
) -> dict[str, str]:
    """Return the pieces of configuration for the client's kind, by file name."""
    directory = f"{client.to}/{CURRENT}"
    endpoints = list(members.values())
    files = TlsFiles(f"{directory}/{CA}", f"{directory}/{CERTIFICATE}", f"{directory}/{KEY}")
    if client.kind == "patroni":
        return {"patroni.yml": client_config.patroni(endpoints, files, secrets.login)}
    if client.kind == "apiserver":
        return {
            "kubeadm.yaml": client_config.kubeadm(endpoints, files),
            "kube-apiserver.env": client_config.apiserver(endpoints, files),
        }
    if client.kind == "prometheus":  # gets the job, its targets, alert rules and a dashboard
        return monitoring.files(cluster, members, files, f"{directory}/")
    settings = {
        "ENDPOINTS": ",".join(endpoints),
        "CACERT": files.ca,
        "CERT": files.certificate,
        "KEY": files.key,
    }
    lines = [f"ETCDCTL_{name}={shlex.quote(value)}" for name, value in settings.items()]
    return {"etcdctl.env": "\n".join(lines)}
