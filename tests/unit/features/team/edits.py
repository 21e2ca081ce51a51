"""An edit for every key of the inventory, as changes to `INVENTORY` of `tests/simulation/two_folders.py`."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import get_args, get_origin

from pydantic import BaseModel

from etcdctl_remote.desired.inventory import schema
from tests.simulation.two_folders import ANN, EVE

MEMBERS = ("n1", "n2", "n3")


@dataclass(frozen=True)
class Edit:
    changes: dict
    by: str = "deploy"
    """The task that applies it. Empty if none does, on a cluster with data, or none that the simulator can run."""
    holds_back: tuple[str, ...] = ()
    """What cron cannot do while only its own inventory has this edit: `backup`, `pruning`, or the renewal for a name."""
    old_copy_holds_back: tuple[str, ...] = ()
    """The same while only its own inventory lacks it."""


def put(key: str, value: object, **options) -> Edit:
    """Set a dotted key, in which <node> is n1, <client> is billing, and <host> is its host."""
    names = {"<node>": "n1", "<client>": "billing", "<host>": "app1"}
    for part in reversed(key.split(".")):
        value = {names.get(part, part): value}
    return Edit(value, **options)


def table(*rows: tuple, **options) -> dict[str, Edit]:
    return {key: put(key, value, **options) for key, value in rows}


def ssh(prefix: str) -> list[tuple]:
    values = {"user": "ops", "port": 2222, "key": "../ann", "jump": ["bastion"], "known_hosts": "known"}
    values |= {"host_keys": "accept-new", "timeout": 5}
    return [(f"{prefix}.{key}", value) for key, value in values.items()]


def external(**keys) -> Edit:
    changes = {"pki": {"external": {"trust": "root.crt", "peer_trust": "peer-root.crt"} | keys}}
    return Edit(changes, by="", holds_back=MEMBERS)


def ca_key(**keys) -> Edit:
    return Edit({"pki": {"ca_key": keys}}, by="")  # `certs.init` applies it, and changes only the store


BY_AGE = ca_key(protect="age", recipients=[ANN], identity="../ann")
BY_PASSPHRASE = ca_key(protect="passphrase", passphrase="env:PHRASE")

EDITS = {
    **table(
        ("version", "3.6.18"),
        ("nodes.<node>.host", "n1.example"),
        ("nodes.<node>.names", ["one.example"]),
        ("nodes.<node>.settings", {"log-level": "debug"}),
        *ssh("ssh"),
        *ssh("nodes.<node>.ssh"),
        *ssh("clients.<client>.hosts.<host>.ssh"),
        ("release.url", "https://mirror.example/etcd"),
        ("release.archive", "etcd-{version}-{arch}.tar.gz"),
        ("release.sha256", {"etcd-v3.6.14-linux-amd64.tar.gz": "0" * 64}),
        ("settings", {"snapshot-count": 7}),
        ("service", {"Nice": -5}),
        ("ports.client", 2479),
        ("ports.metrics.port", 2381),
        ("listen.client", ["address", "127.0.0.1", "127.0.0.2"]),
        ("listen.peer", ["address", "127.0.0.1"]),
        ("listen.metrics", ["http://127.0.0.1:2381"]),
        ("pki.key", "ecdsa-p384"),
        ("pki.ca_days", 2000),
        ("pki.leaf_days", 400),
        ("pki.names", ["etcd.example"]),
        ("pki.shared.recipients", [ANN, EVE]),
        ("pki.shared.identity", "../cron/../ann"),
        ("backup.to", ["../backups", "more"]),
        ("backup.identity", "../ann"),
        ("backup.with_pki", True),
        ("backup.max_age", "12h"),
        ("backup.schedule.every", "1h"),
        ("backup.schedule.keep", 3),
        ("backup.schedule.days", 3),
        ("backup.schedule.max_size", "1G"),
        ("auth", False),
        ("clients.<client>.kind", "gateway"),
        ("clients.<client>.hosts.<host>.address", "10.0.1.1"),
        ("clients.<client>.hosts.<host>.host", "app1.example"),
        ("clients.<client>.to", "/etc/billing"),
        ("clients.<client>.group", "billing"),
        ("clients.<client>.prefix", "/orders/"),
        ("clients.<client>.access", "read"),
    ),
    **table(
        *((f"backup.keep.{rule}", 100) for rule in ("last", "hourly", "daily", "weekly", "monthly")),
        old_copy_holds_back=("pruning",),
    ),
    **table(
        ("clients.<client>.reload", "systemctl restart billing"),
        ("clients.<client>.ready", "true"),
        holds_back=("billing",),
        old_copy_holds_back=("billing",),
    ),
    **table(("clients.<client>.remove", True), holds_back=("billing",)),
    **table(("backup.encrypt", [ANN]), old_copy_holds_back=("backup",)),
    **table(("nodes.<node>.address", "10.1.0.1"), by="readdress"),
    **table(
        ("nodes.<node>.advertise", "10.2.0.1"),
        ("release.from", "distribution"),
        ("paths.bin", "/opt/bin"),
        ("ports.peer", 2480),
        ("tls.clients", "both"),
        ("tls.peers", "off"),
        ("pki.shared.at", "../elsewhere"),
        by="",
    ),
    **table(
        ("paths.config", "/etc/other"),
        ("paths.data", "/srv/etcd"),
        ("paths.wal", "/srv/wal"),
        ("user", "other"),
        ("pki.peer_ca", "same"),
        by="",
        holds_back=MEMBERS,
    ),
    "cluster": put("cluster", "other", by="", holds_back=(*MEMBERS, "backup")),
    "nodes.<node>": Edit({"nodes": {"n4": {"address": "10.0.0.4"}}}, old_copy_holds_back=("n4",)),
    "nodes.<node>.remove": Edit({"nodes": {"n3": {"remove": True}}}),
    "nodes.<node>.interface": Edit({"nodes": {"n1": {"address": None, "interface": "eth0", "host": "n1"}}}),
    "release.fetch": Edit({"release": {"fetch": "hosts"}}),
    "ports.metrics.tls": put("ports.metrics", {"port": 2381, "tls": False}),
    "pki.ca_key.protect": BY_AGE,
    "pki.ca_key.recipients": BY_AGE,
    "pki.ca_key.identity": BY_AGE,
    "pki.ca_key.passphrase": BY_PASSPHRASE,
    "pki.external.trust": external(),
    "pki.external.peer_trust": external(),
    "pki.external.folder": external(folder="requests"),
    "pki.external.command": external(command=["./sign"]),
    "pki.external.peer_command": external(command=["./sign"], peer_command=["./sign-peer"]),
    "clients.<client>": Edit(
        {"clients": {"reader": {"hosts": {"app2": {}}, "prefix": "/", "access": "read"}}},
        old_copy_holds_back=("reader",),
    ),
    "clients.<client>.hosts.<host>": Edit(
        {"clients": {"billing": {"hosts": {"app2": {}}}}}, old_copy_holds_back=("app2",)
    ),
}

KEYS = (
    *("version", "nodes.<node>", "nodes.<node>.address", "ssh.user", "release.url", "settings", "service"),
    *("paths.bin", "ports.client", "listen.client", "tls.clients", "user", "pki.names", "backup.encrypt"),
    *("backup.schedule.every", "auth", "clients.<client>", "clients.<client>.prefix", "cluster"),
)
"""At least one key of each section."""
OF_ATTACHED = ("managed", "cluster_id", "attach.")
"""These keys need `managed: false`. Nothing is deployed on such a cluster, and it has no store."""
ENTRIES = {"nodes": "<node>", "clients": "<client>", "hosts": "<host>", "members": "<node>"}


def schema_keys(model: type[BaseModel] = schema.Inventory, prefix: str = "") -> Iterator[str]:
    """Yield every key that takes a value, and one for the entries of each map of sections."""
    for name, field in model.model_fields.items():
        key = prefix + (field.alias or name)
        if get_origin(field.annotation) is dict and name in ENTRIES:
            key = f"{key}.{ENTRIES[name]}"
            yield key
        section = _section_in(field.annotation)
        yield from schema_keys(section, f"{key}.") if section else [key]


def _section_in(annotation) -> type[BaseModel] | None:
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        return annotation
    return next(filter(None, map(_section_in, get_args(annotation))), None)
