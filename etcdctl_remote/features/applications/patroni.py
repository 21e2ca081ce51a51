"""Read Patroni's settings for etcd as Patroni does. Source: patroni/config.py and dcs/etcd.py, 3.0 to 5.0.

Its files hold passwords. So no message quotes a file, a parser's error or a value that we do not understand.
"""

import posixpath
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from urllib.parse import urlsplit

import yaml

from ...desired.inventory.model import url as spelled_url
from ...desired.inventory.yaml_edits import find_entry
from ...observed.connectivity.setup import Url, urls_in
from .client_port import Api
from .files import ApplicationFile, ApplicationFiles, PathKind, printable_path
from .programs import FoundProgram
from .settings import BadSettings, EtcdSettings, NotJudged, Setting, bad_settings

NAME = "Patroni"
_STORES = ("consul", "etcd", "etcd3", "exhibitor", "kubernetes", "raft", "zookeeper")
"""The sections for the kinds of store (DCS) that Patroni can use. It takes the first that its settings have."""
_APIS = {"etcd": Api.V2, "etcd3": Api.GATEWAY}
_VARIABLE = re.compile(  # as in PATRONI_ETCD3_HOSTS
    r"PATRONI_(?P<store>[A-Z0-9]+)_"
    r"(?P<key>HOSTS?|PORT|USE_PROXIES|PROTOCOL|SRV|URL|PROXY|CACERT|CERT|KEY|VERIFY|VERIFY_HOSTNAME|USERNAME|PASSWORD)"
)
_WHOLE_YAML_VARIABLE = "PATRONI_CONFIGURATION"  # without a file, it counts in place of all other variables
_DEFAULT_PORT = 2379


@dataclass
class _Section:
    """A section such as `etcd3:`, merged from all files and variables."""

    name: str
    heading: Setting
    values: dict[str, object] = field(default_factory=dict, repr=False)
    places: dict[str, Setting] = field(default_factory=dict)

    def setting(self, key: str) -> Setting:
        return self.places.get(key) or Setting(f"{self.name}.{key}", f"not set at {self.heading.place}")

    def text(self, key: str) -> str:
        value = self.values.get(key)
        return str(value) if isinstance(value, str | int) else ""

    def with_value(self, key: str) -> Setting:
        return replace(self.setting(key), value=self.text(key))


def read(files: ApplicationFiles) -> list[EtcdSettings]:
    """Merge Patroni's files and variables, and return its settings for etcd. Raises `BadSettings` or `NotJudged`."""
    program = files.program
    path = next((word for word in program.arguments if not word.startswith("-")), "")
    argument = Setting("its argument", program.origin, path)  # as in `patroni /etc/patroni.yml`, or a folder
    file = files.look(path)[path]
    candidates = _candidates(files, path, file)
    faults = {
        name: files.access_fault(NAME, replace(argument, value=name), entry)
        for name, entry in candidates.items()
    }
    for candidate, entry in candidates.items():
        if entry.state is PathKind.DENIED and (fault := faults[candidate]):
            raise BadSettings(fault)
    sections: dict[str, _Section] = {}
    texts = _texts(files, file, candidates)
    is_in_one_variable = _WHOLE_YAML_VARIABLE in texts
    if is_in_one_variable:
        program = replace(program, environment={})
    for source, text in texts.items():
        _merge_text(sections, source, text)
    _merge_variables(sections, program)
    if store := _store_of(sections, program):
        if store not in _APIS:
            raise NotJudged(f"it uses {store}, and not etcd")
        return [_etcd_settings(sections[store])]
    if is_in_one_variable:
        problem = f"{NAME} has no section etcd3: in {_WHOLE_YAML_VARIABLE}, and ignores PATRONI_ETCD3_… while that is set"
        variable = Setting(_WHOLE_YAML_VARIABLE, program.place_of(_WHOLE_YAML_VARIABLE))
        raise bad_settings(problem, "add the section there", variable)
    if file.state is PathKind.MISSING and program.is_cleanly_stopped:
        raise NotJudged("it is stopped, and has no settings")
    if unreadable := next(filter(None, faults.values()), None):
        raise BadSettings(unreadable)
    problem = f"{NAME} has no section etcd3: in {printable_path(path) or 'its variables'}"
    raise bad_settings(problem, "add it, or correct its name and indentation", argument)


def _candidates(files: ApplicationFiles, path: str, file: ApplicationFile) -> dict[str, ApplicationFile]:
    """List the files that Patroni would merge. It skips those that it cannot see, and exits at one that it cannot read."""
    if file.state is not PathKind.DIRECTORY:
        return {path: file} if path else {}
    names = sorted(name for name in file.entries if name.endswith((".yml", ".yaml")))
    return files.look(*(posixpath.join(path, name) for name in names))


def _texts(
    files: ApplicationFiles, at_argument: ApplicationFile, candidates: Mapping[str, ApplicationFile]
) -> Mapping[str, bytes | str]:
    """Return the YAML that Patroni merges, by its source."""
    if at_argument.state in (PathKind.FILE, PathKind.DIRECTORY):
        return files.settings_texts(
            [path for path, file in candidates.items() if file.state is PathKind.FILE]
        )
    whole = files.program.environment.get(_WHOLE_YAML_VARIABLE, "")
    with suppress(Exception):  # `_parse` reports it
        if not yaml.safe_load(whole):
            return {}
    return {_WHOLE_YAML_VARIABLE: whole}


def _merge_text(sections: dict[str, _Section], source: str, text: bytes | str) -> None:
    """Apply one file. A value of null removes what an earlier file has set."""
    root, data = _parse(source, text)

    def place(*keys: str) -> str:
        node = root
        line = 0
        for key in keys:
            if entry := find_entry(node, key):
                node = entry.value
                line = entry.key.start_mark.line
        return f"{printable_path(source)}:{line + 1}"

    for name in _STORES:
        if name not in data:
            continue
        if data[name] is None:
            sections.pop(name, None)
            continue
        section = sections.setdefault(name, _Section(name, Setting(f"{name}:", place(name))))
        values = data[name]
        if not isinstance(values, dict):
            continue
        for key, value in values.items():
            section.values[key] = value
            section.places[key] = Setting(f"{name}.{key}", place(name, key))


def _parse(source: str, text: bytes | str) -> tuple[yaml.Node | None, dict[object, object]]:
    line = ""
    try:
        if isinstance(data := yaml.safe_load(text), dict):
            return yaml.compose(text, yaml.SafeLoader), data
    except yaml.MarkedYAMLError as error:
        line = f":{error.problem_mark.line + 1}" if error.problem_mark else ""
    except Exception:  # noqa: S110 (odd tags raise errors of many kinds, which quote the value)
        pass
    problem = f"{NAME} cannot parse {printable_path(source)}, which is no valid YAML map"
    setting = Setting("its YAML", f"{printable_path(source)}{line}")
    raise bad_settings(problem, "correct the file at that line, or just above it", setting)


def _merge_variables(sections: dict[str, _Section], program: FoundProgram) -> None:
    """Patroni takes a login from variables only if another variable is set for the same section."""
    matches = [
        match for name, value in program.environment.items() if value and (match := _VARIABLE.fullmatch(name))
    ]
    stores = {match["store"] for match in matches if match["key"] not in ("USERNAME", "PASSWORD")}
    for match in (match for match in matches if match["store"] in stores):
        variable = match.group()
        name = match["store"].lower()
        key = match["key"].lower()
        setting = Setting(variable, program.place_of(variable))
        section = sections.setdefault(name, _Section(name, setting))
        section.values[key] = _variable_value(key, program.environment[variable])
        section.places[key] = setting


def _store_of(sections: Mapping[str, _Section], program: FoundProgram) -> str:
    """Name the store that Patroni uses. Without a section, any variable such as PATRONI_CONSUL_… selects another store."""
    in_variables = {
        variable.split("_")[1].lower() for variable in program.environment if variable.startswith("PATRONI_")
    }
    others = (name for name in _STORES if name in in_variables and name not in _APIS)
    return next((name for name in _STORES if name in sections), next(others, ""))


def _variable_value(key: str, value: str) -> object:
    if key == "hosts":  # find each [IPv6]:PORT or HOST:PORT in `a:1,b:2`, `[a:1, b:2]` or `- a:1`
        return re.findall(r"\[[0-9A-Fa-f:.]+\]:[0-9]+|(?!-)[^\s,'\"\[\]]+", value)
    if key == "use_proxies":
        return value.lower() in ("on", "true", "yes", "1")
    if key in ("verify", "verify_hostname"):
        return value.lower() not in ("off", "false", "no", "0")
    return value


def _etcd_settings(section: _Section) -> EtcdSettings:
    key = next((key for key in ("proxy", "url", "hosts", "host") if section.values.get(key)), "")
    if any(map(section.values.get, ("srv", "discovery_srv", "srv_domain"))) and key != "proxy":
        raise NotJudged("it finds etcd by SRV records")
    if not key:
        problem = f"{NAME} has no endpoint of etcd"
        raise bad_settings(problem, "add hosts: to that section", section.setting("hosts"))
    is_url = key in ("proxy", "url")
    try:
        urls, user, has_password = _from_url(section, key) if is_url else _from_hosts(section, key)
    except ValueError:
        urls = ()
    if not urls:
        raise _invalid_endpoints(section, key)
    ca_setting = "cacert" if section.text("cacert") or not section.text("ca_cert") else "ca_cert"
    checks_ca = bool(section.values.get("verify", True))
    certificate = section.with_value("cert")
    private_key = section.with_value("key")
    key_file = private_key.value or certificate.value  # without `key`, the certificate's file holds the key
    return EtcdSettings(
        NAME,
        _APIS[section.name],
        section.heading,
        urls,
        endpoints=section.setting(key),
        scheme=section.setting(key if is_url else "protocol"),
        ca=section.with_value(ca_setting) if checks_ca else section.setting(ca_setting),
        certificate=certificate,
        key=replace(private_key, value=key_file if certificate.value else ""),  # unused without `cert`
        user=user,
        has_password=has_password,
        needs_root_ca=True,
        checks_ca=checks_ca,
        checks_name=checks_ca and bool(section.values.get("verify_hostname", True)),
        follows_members=not (key == "proxy" or section.values.get("use_proxies")),
    )


def _from_url(section: _Section, key: str) -> tuple[tuple[Url, ...], Setting, bool]:
    """Return the URL, its user, and whether it has a password. These replace the section's login, even if they are empty."""
    parts = urlsplit(section.text(key))
    urls = _urls(parts.scheme, parts.hostname or "", parts.port or _DEFAULT_PORT)
    return tuple(urls), replace(section.setting(key), value=parts.username or ""), bool(parts.password)


def _from_hosts(section: _Section, key: str) -> tuple[tuple[Url, ...], Setting, bool]:
    """Like `_from_url`, for `hosts` or `host`. Patroni skips an invalid host, but exits if a port is not a number."""
    value = section.values[key]
    listed = value.split(",") if isinstance(value, str) and key == "hosts" else value
    entries = listed if isinstance(listed, list) and key == "hosts" else [listed]
    section_port = section.text("port")  # the default for `hosts`; for `host` it even overrides HOST:PORT
    urls: list[Url] = []
    for entry in entries:
        if isinstance(entry, str):
            host, colon, port = entry.strip().rpartition(":")
            if not colon:  # `rpartition` has put the whole entry into `port`
                host, port = port, section_port or str(_DEFAULT_PORT)
            number = int(section_port if section_port and key == "host" else port)
            urls += _urls(section.text("protocol") or "http", host.strip("[]"), number)
    return tuple(urls), section.with_value("username"), bool(section.values.get("password"))


def _urls(scheme: str, host: str, port: int) -> Iterator[Url]:
    if scheme.lower() in ("http", "https") and "," not in host:
        yield from urls_in(spelled_url(host, port, plain=scheme.lower() == "http"))


def _invalid_endpoints(section: _Section, key: str) -> BadSettings:
    forms = {"hosts": "a list of HOST:PORT, without a scheme", "host": "one HOST:PORT, without a scheme"}
    if key in forms and section.text("protocol").lower() not in ("", "http", "https"):
        problem = f"{NAME} has a protocol that is neither http nor https"
        return bad_settings(problem, "correct it", section.setting("protocol"))
    problem = f"{NAME} has no valid endpoint of etcd"
    form = forms.get(key, "one URL, such as https://HOST:PORT")
    return bad_settings(problem, f"write {form}", section.setting(key))
