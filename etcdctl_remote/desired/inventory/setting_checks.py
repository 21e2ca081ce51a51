"""Settings that are valid alone but wrong or unwise together. etcd checks most of these at start."""

from collections.abc import Iterable, Mapping

from ..etcd.settings import Complaint
from .model import PkiSpec


def check_combinations(settings: Mapping[str, str]) -> list[Complaint]:
    """List what etcd refuses at start because settings do not fit each other, and warn of risky settings."""
    complaints = []
    heartbeat = number_in(settings, "heartbeat-interval", otherwise=100)  # etcd's default, in ms
    election = number_in(settings, "election-timeout", otherwise=1000)  # etcd's default, in ms
    if heartbeat == 0:
        complaints.append(Complaint("heartbeat-interval", "etcd does not accept 0; expected at least 1 (ms)"))
    if election < 5 * heartbeat:
        flag = "election-timeout" if "election-timeout" in settings else "heartbeat-interval"
        text = (
            f"`election-timeout` {election} is less than 5 heartbeats of {heartbeat} ms; "
            f"expected at least {5 * heartbeat}"
        )
        complaints.append(Complaint(flag, text))
    if election > 50_000:
        complaints.append(Complaint("election-timeout", f"{election} ms is too long; expected at most 50000"))
    quota = number_in(settings, "quota-backend-bytes", otherwise=0)
    if 0 < quota < 1024:
        text = f"with a quota of {quota} bytes etcd would refuse every write; expected a size such as 8GiB"
        complaints.append(Complaint("quota-backend-bytes", text))
    min_tls = settings.get("tls-min-version", "")
    max_tls = settings.get("tls-max-version", "")
    if min_tls == "TLS1.3" and settings.get("cipher-suites"):
        text = (
            "TLS 1.3 cipher suites are not configurable; remove `cipher-suites` or `tls-min-version: TLS1.3`"
        )
        complaints.append(Complaint("cipher-suites", text))
    if max_tls and min_tls > max_tls:  # "TLS1.2" and "TLS1.3" compare correctly as text
        complaints.append(Complaint("tls-max-version", f"{max_tls} is below `tls-min-version` {min_tls}"))
    retention = settings.get("auto-compaction-retention", "")
    if settings.get("auto-compaction-mode") == "revision" and retention and not retention.isdigit():
        text = f"mode revision needs a number of revisions in `auto-compaction-retention`, not {retention}"
        complaints.append(Complaint("auto-compaction-mode", text))
    return complaints + _risky_settings(settings)


def default_key_type(nodes: Iterable[Mapping[str, str]]) -> str:
    """Return the default of `pki.key`: the usual type, or RSA if a node's `cipher-suites` do not work with that type."""
    return "rsa-2048" if any(check_key_type(settings, PkiSpec().key) for settings in nodes) else PkiSpec().key


def check_key_type(settings: Mapping[str, str], key: str) -> list[Complaint]:
    """Warn if no cipher suite of TLS 1.2 works with this type of key. Our tasks use TLS 1.3, and would not notice."""
    key_kind, _, _ = key.partition("-")  # `rsa-2048` gives `rsa`
    suites = settings.get("cipher-suites", "").lower()  # such as tls_ecdhe_rsa_with_aes_128_gcm_sha256
    usable_kinds = {kind for kind in ("rsa", "ecdsa") if f"_{kind}_" in suites}
    if not key or not usable_kinds or key_kind in usable_kinds:
        return []
    text = f"none of these suites works with `pki.key: {key}`, so clients with TLS 1.2 cannot connect; remove `pki.key`"
    return [Complaint("cipher-suites", text, warning=True)]


def _risky_settings(settings: Mapping[str, str]) -> list[Complaint]:
    risky = {
        "unsafe-no-fsync": ("true", "loses data in a power failure; use it only for disposable clusters"),
        "strict-reconfig-check": ("false", "lets a membership change destroy the quorum"),
        "enable-v2": ("true", "writes data that etcd 3.6 refuses to start with"),
    }
    warnings = [
        Complaint(name, f"`{name}: {value}` {consequence}", warning=True)
        for name, (value, consequence) in risky.items()
        if settings.get(name) == value
    ]
    if number_in(settings, "quota-backend-bytes", otherwise=0) > 8 * 2**30:
        warnings.append(
            Complaint("quota-backend-bytes", "a database over 8 GiB is slow to recover", warning=True)
        )
    return warnings


def number_in(settings: Mapping[str, str], name: str, otherwise: int) -> int:
    text = settings.get(name, "")
    return int(text) if text.isascii() and text.isdigit() else otherwise
