"""Settings that are valid alone but wrong or unwise together. etcd checks most of these at start."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from ..etcd.settings import Complaint
from .model import PkiSpec


def relations(merged: Mapping[str, str]) -> list[Complaint]:
    """List what etcd refuses at start because two settings do not fit each other."""
    found = []
    beat, election = (
        _number(merged.get(name, ""), otherwise)
        for name, otherwise in (("heartbeat-interval", 100), ("election-timeout", 1000))
    )
    if beat == 0:
        found.append(Complaint("heartbeat-interval", "etcd does not accept 0; expected at least 1 (ms)"))
    if election < 5 * beat:
        flag = "election-timeout" if "election-timeout" in merged else "heartbeat-interval"
        text = f"`election-timeout` {election} is less than 5 heartbeats of {beat} ms; expected at least {5 * beat}"
        found.append(Complaint(flag, text))
    if election > 50_000:
        found.append(Complaint("election-timeout", f"{election} ms is too long; expected at most 50000"))
    quota = _number(merged.get("quota-backend-bytes", ""), 0)
    if 0 < quota < 1024:
        text = f"with a quota of {quota} bytes etcd would refuse every write; expected a size such as 8GiB"
        found.append(Complaint("quota-backend-bytes", text))
    low = merged.get("tls-min-version", "")
    high = merged.get("tls-max-version", "")
    if low == "TLS1.3" and merged.get("cipher-suites"):
        text = (
            "TLS 1.3 cipher suites are not configurable; remove `cipher-suites` or `tls-min-version: TLS1.3`"
        )
        found.append(Complaint("cipher-suites", text))
    if high and low > high:
        found.append(Complaint("tls-max-version", f"{high} is below `tls-min-version` {low}"))
    kept = merged.get("auto-compaction-retention", "")
    if merged.get("auto-compaction-mode") == "revision" and kept and not kept.isdigit():
        text = f"mode revision needs a number of revisions in `auto-compaction-retention`, not {kept}"
        found.append(Complaint("auto-compaction-mode", text))
    return found + _cautions(merged)


def fitting_key(nodes: Iterable[Mapping[str, str]]) -> str:
    """Return the default of `pki.key`, given each node's settings."""
    return "rsa-2048" if any(unfit_key(merged, PkiSpec().key) for merged in nodes) else PkiSpec().key


def unfit_key(merged: Mapping[str, str], key: str) -> list[Complaint]:
    """Warn if no cipher suite of TLS 1.2 works with this type of key. Our tasks use TLS 1.3, and would not notice."""
    kinds = {kind for kind in ("rsa", "ecdsa") if f"_{kind}_" in merged.get("cipher-suites", "").lower()}
    if not key or not kinds or key.partition("-")[0] in kinds:
        return []
    text = f"none of these suites works with `pki.key: {key}`, so clients with TLS 1.2 cannot connect; remove `pki.key`"
    return [Complaint("cipher-suites", text, warning=True)]


def _cautions(merged: Mapping[str, str]) -> list[Complaint]:
    found = {
        "unsafe-no-fsync": ("true", "loses data in a power failure; use it only for disposable clusters"),
        "strict-reconfig-check": ("false", "lets a membership change destroy the quorum"),
        "enable-v2": ("true", "writes data that etcd 3.6 refuses to start with"),
    }
    said = [
        Complaint(name, f"`{name}: {value}` {what}", warning=True)
        for name, (value, what) in found.items()
        if merged.get(name) == value
    ]
    if _number(merged.get("quota-backend-bytes", ""), 0) > 8 * 2**30:
        said.append(
            Complaint("quota-backend-bytes", "a database over 8 GiB is slow to recover", warning=True)
        )
    return said


def _number(text: str, otherwise: int) -> int:
    return int(text) if text.isascii() and text.isdigit() else otherwise
