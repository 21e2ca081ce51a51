"""The content of certificates for applications: programs that use the cluster but are not part of it."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from urllib.parse import quote

from ...desired.inventory.model import ClusterSpec
from ...desired.inventory.suggest import did_you_mean
from ...errors import UsageError
from ..authority import USAGES
from ..profiles import Profile, Usage, split_names

NAME = re.compile(r"(?!(?i:ca)$)[A-Za-z0-9][A-Za-z0-9._@-]{0,63}", re.ASCII)
"""Used as both file name and common name, so at most 64 characters (RFC 5280, ub-common-name).

The lookahead excludes `ca`, in upper or lower case, because `ca.crt` is written to the same folder.
"""

MAX_DAYS = 100_000
"""The longest lifetime in days. A longer one is cut to this, which is harmless: a leaf expires with its CA anyway."""


@dataclass(frozen=True)
class AppKind:
    """A known kind of application: its common name and the names of its files."""

    common_name: str = ""
    """The common name of its certificate; empty: the value of `--name`."""
    stem: str = ""
    """The file name without its suffix; empty: the value of `--name`."""
    allows_host_names: bool = True
    omits_common_name: bool = False
    """After `auth enable`, etcd's JSON gateway refuses certificates with a common name."""
    user: str = ""
    """The Unix user that the application usually runs as; empty if unknown."""


KINDS: dict[str, AppKind] = {
    "": AppKind(),
    "apiserver": AppKind(common_name="kube-apiserver-etcd-client", stem="apiserver-etcd-client", user="root"),
    # On an https metrics port etcd checks the client's address against the addresses in its certificate
    # (`checkCertSAN` in client/pkg/transport), so a scraper's certificate has none.
    "prometheus": AppKind(allows_host_names=False, user="prometheus"),
    "patroni": AppKind(omits_common_name=True, user="postgres"),
    # For other clients of the JSON gateway, and for etcd's `grpc-proxy`, which refuses a common name too.
    "gateway": AppKind(omits_common_name=True),
}


@dataclass(frozen=True)
class Application:
    """A validated request for an application's certificate."""

    name: str
    """The application's name on the command line, and in the store's list of issued certificates."""
    kind: str
    profile: Profile
    days: int = 0
    """The lifetime that `--days` asked for; 0 without that flag. `profile.days` has the lifetime to use."""


@dataclass(frozen=True)
class IssueOptions:
    """The flags of `certs.issue`, as typed."""

    name: str = ""
    kind: str = ""
    usage: str = "client"
    names: str = ""
    days: int = 0
    """0: the inventory's `pki.leaf_days`."""
    out: str = ""
    """The folder for its files; empty: they stay in the store only."""
    csr: str = ""
    """The file of a signing request; empty: the key is created here."""


def stem(name: str, kind: str) -> str:
    """Return the name of an application's files, without the suffix."""
    return KINDS[kind].stem or name


def parse_application(cluster: ClusterSpec, options: IssueOptions) -> Application:
    """Validate the flags; UsageError lists every mistake."""
    kind = options.kind
    mistakes = []
    if kind not in KINDS:
        valid_kinds = [word for word in KINDS if word]
        mistakes.append(f"--kind {kind}: {did_you_mean(kind, valid_kinds, ', '.join(valid_kinds))}")
        kind = ""  # go on, to find the other mistakes
    name = options.name or kind
    if not NAME.fullmatch(name):
        mistakes.append(
            f"--name {name}: use 1 to 64 letters, digits and . _ @ -, "
            "starting with a letter or digit (the name ca is reserved)"
            if name
            else "--name is missing: give the name of the application"
        )
    elif owner := _node_of(cluster, name):
        mistakes.append(f"--name {name}: this name is used by the node {owner} or its certificates")
    usages = _parse_usages(options.usage, mistakes)
    names = _parse_names(options.names, mistakes)
    if names and not KINDS[kind].allows_host_names:
        mistakes.append(
            f"--names: not allowed with --kind {kind}, "
            "because etcd's https metrics port would refuse the certificate"
        )
    if "server" in usages and not names:
        mistakes.append("--usage server: needs --names, the names and addresses that clients connect to")
    if mistakes:
        raise UsageError(
            "no certificate was issued: " + "; ".join(mistakes),
            "for example: `certs.issue --name billing --out billing`",
        )
    dns, addresses = split_names(names)
    # Strict verifiers require an alternative name, so a certificate without host names gets a URI.
    uris = () if names else (f"urn:etcdctl-remote:{quote(cluster.name, safe='')}:application:{quote(name)}",)
    common_name = "" if KINDS[kind].omits_common_name else (KINDS[kind].common_name or name)
    days = min(options.days or cluster.pki.leaf_days, MAX_DAYS)
    profile = Profile(common_name, dns, addresses, usages, days=days, key=cluster.pki.key, uris=uris)
    return Application(name, kind, profile, days=min(options.days, MAX_DAYS))


def _node_of(cluster: ClusterSpec, name: str) -> str:
    """Return the node that has this name, or whose certificates have it; empty if there is none."""
    prefixes = ("", "etcd-server-", "etcd-peer-", "etcdctl-")
    for node in cluster.nodes:
        if any(name == prefix + node.name for prefix in prefixes):
            return node.name
    return ""


def _parse_usages(text: str, mistakes: list[str]) -> tuple[Usage, ...]:
    """Split at commas, and add a line to `mistakes` if a word is not a usage."""
    words = [word.strip() for word in text.split(",")]
    if set(words) - USAGES.keys():
        mistakes.append(f"--usage {text}: expected client, server or client,server")
    return tuple(usage for usage in USAGES if usage in words)


def _parse_names(text: str, mistakes: list[str]) -> Sequence[str]:
    """Split at commas, and add a line to `mistakes` for each item that is not a host name or an address."""
    words = [word.strip() for word in text.split(",")] if text else []
    names = []
    for word in words:
        try:
            usable = any(split_names((word,)))  # both tuples are empty for 0.0.0.0
        except UsageError:
            usable = False
        if usable:
            names.append(word)
        else:
            mistakes.append(
                f"--names {word or '(empty)'}: not a host name or an address that clients can connect to"
            )
    return names
