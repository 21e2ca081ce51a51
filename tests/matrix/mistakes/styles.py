"""The three places where people keep etcd's settings, and how a setting is spelled in each."""

import re

import yaml

from .setups import USER, File

STYLES = ("flags", "variables", "file")
UNIT = "/etc/systemd/system/etcd.service"
VARIABLES = "/etc/etcd/etcd.env"
CONFIG = "/etc/etcd/etcd.yaml"
PROGRAM = "/usr/local/bin/etcd"
_IN_SECTIONS = ("cert-file", "key-file", "trusted-ca-file", "client-cert-auth", "auto-tls")


def variable(setting):
    return f"ETCD_{setting.upper().replace('-', '_')}"


def config_key(setting):
    """Return the section of a setting in the configuration file, which may be empty, and its key there."""
    key = setting.removeprefix("peer-")
    if not key.startswith(_IN_SECTIONS):
        return "", setting
    return f"{'client' if key == setting else 'peer'}-transport-security", key


def all_files(setup, style):
    """Return every file of a member by its path: certificates, settings and unit."""
    lines = [f"{name}={value}" for name, value in setup.limits.items()]
    lines += [f'Environment="{name}={value}"' for name, value in setup.variables.items()]
    texts = {}
    if style == "flags":
        flags = [f"--{name}={_text(value)}" for name, value in setup.settings.items()]
        lines.append(" \\\n  ".join([f"ExecStart={PROGRAM}", *flags]))
    elif style == "variables":
        lines += [f"EnvironmentFile={VARIABLES}", f"ExecStart={PROGRAM}"]
        texts[VARIABLES] = "".join(
            f'{variable(name)}="{_text(value)}"\n' for name, value in setup.settings.items()
        )
    else:
        lines.append(f"ExecStart={PROGRAM} --config-file {CONFIG}")
        texts[CONFIG] = _config(setup.settings)
    texts[UNIT] = _unit([*lines, *setup.options])
    for path, (pattern, replacement) in setup.slips.items():
        texts[path], count = re.subn(pattern, replacement, texts[path])
        assert count, f"{path} has no {pattern}"
    return setup.files | {path: File(text.encode()) for path, text in texts.items()}


def _unit(lines):
    service = ["[Service]", "Type=notify", f"User={USER}", "Restart=always", "RestartSec=5", *lines]
    return "\n".join([*service, "[Install]", "WantedBy=multi-user.target", ""])


def _config(settings):
    config = {}
    for name, value in settings.items():
        section, key = config_key(name)
        place = config.setdefault(section, {}) if section else config
        place[key] = value
    return yaml.safe_dump(config, sort_keys=False)


def _text(value):
    return str(value).lower() if isinstance(value, bool) else str(value)
