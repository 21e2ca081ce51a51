"""Parse kube-apiserver's etcd flags the way it does. Source: pkg/server/options/etcd.go in kubernetes/apiserver."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import zip_longest

from ...observed.connectivity.setup import Url, urls_in
from .client_port import Api
from .files import ApplicationFiles
from .programs import API_SERVER, FoundProgram
from .settings import EtcdSettings, NotJudged, Setting, bad_settings

_SERVERS = "--etcd-servers"
_OVERRIDES = "--etcd-servers-overrides"


def read(files: ApplicationFiles) -> list[EtcdSettings]:
    """Return the API server's settings for its main etcd, then for each override. Raises `BadSettings` or `NotJudged`."""
    program = files.program
    ca, certificate, key = (_setting(program, f"--etcd-{name}file") for name in ("ca", "cert", "key"))
    servers = _setting(program, _SERVERS)
    if program.syntax_error:
        problem = f"kubelet cannot start {API_SERVER}: its manifest is no valid YAML"
        place = Setting("its manifest", program.syntax_error)
        raise bad_settings(problem, "correct the file at that line, or just above it", place)
    has_settings = servers.value or ca.value or certificate.value
    if not has_settings and program.is_cleanly_stopped:
        raise NotJudged("it is stopped, and has no settings")
    if bool(certificate.value) != bool(key.value):
        unset = key if certificate.value else certificate
        problem = f"{API_SERVER} has only one of {certificate.name} and {key.name}"
        raise bad_settings(problem, f"set {unset.name}", unset)
    has_tls_files = bool(ca.value or certificate.value)

    def settings(endpoints: Setting, entries: Sequence[str]) -> EtcdSettings:
        return EtcdSettings(
            API_SERVER,
            Api.GRPC,
            section=endpoints,
            urls=_urls(endpoints, entries, has_tls_files=has_tls_files),
            endpoints=endpoints,
            scheme=endpoints,
            ca=ca,
            certificate=certificate,
            key=key,
            always_loads_files=True,
            proxies=program.environment,
        )

    # An override is `group/resource#URL;URL`.
    overrides = dict.fromkeys(entry.partition("#")[2] for entry in _entries(program, _OVERRIDES))
    return [
        settings(servers, _entries(program, _SERVERS)),
        *(settings(_setting(program, _OVERRIDES), override.split(";")) for override in overrides),
    ]


def _values(program: FoundProgram, flag: str) -> Iterator[str]:
    for word, following in zip_longest(program.arguments, program.arguments[1:], fillvalue=""):
        name, equals, value = word.partition("=")
        if name.replace("_", "-") == flag:  # Kubernetes accepts --etcd_servers too
            yield value if equals else following


def _setting(program: FoundProgram, flag: str) -> Setting:
    """The last value of a repeated flag counts."""
    if values := list(_values(program, flag)):
        return Setting(flag, program.place_of(flag), values[-1])
    return Setting(flag, f"not set in {program.origin}{program.writer_note}")


def _entries(program: FoundProgram, flag: str) -> list[str]:
    """A list flag may be repeated: the entries of all occurrences count."""
    return [entry for value in _values(program, flag) for entry in value.split(",") if entry]


def _urls(endpoints: Setting, entries: Sequence[str], *, has_tls_files: bool) -> tuple[Url, ...]:
    """The first endpoint's scheme applies to all, as in etcd's client. Without a scheme, TLS files mean https."""
    if any(entry.startswith(("unix:", "unixs:")) for entry in entries):
        raise NotJudged("it uses a Unix socket")
    first_entry = entries[0] if entries else ""
    default_scheme = "https" if has_tls_files else "http"
    scheme = first_entry.partition("://")[0] if "://" in first_entry else default_scheme
    urls = urls_in(*(f"{scheme}://{entry.rpartition('://')[2]}" for entry in entries))
    if not urls:
        problem = f"{API_SERVER} has no valid endpoint of etcd"
        fix = "write URLs such as https://HOST:PORT, with commas between them"
        raise bad_settings(problem, fix, replace(endpoints, value=""))
    return urls
