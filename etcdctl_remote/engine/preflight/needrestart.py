"""Tell from needrestart's settings whether it restarts etcd without asking. Pure.

The settings are Perl, which we do not run. So only plain assignments are understood, and the result is only a warning.
"""

import re
from collections.abc import Iterable

EXEMPT_ETCD = (
    r"echo '$nrconf{override_rc}{qr(^etcd\.service$)} = 0;' | sudo tee /etc/needrestart/conf.d/zz-etcd.conf"
)
"""The command that exempts etcd. `zz-` has the file read last: an earlier one may assign the whole of `override_rc`."""

_SETTING = re.compile(r"""\$nrconf\{['"]?(\w+)['"]?\}\s*=\s*(?:qq?\W|['"])?(\w+)""")
"""Finds the name and the value in `$nrconf{restart} = 'a';`. Both may be quoted, the value also as `q(a)`."""
_UBUNTU_HOOK = re.compile(r"apt-pinvoke\s+-m\s*u\b")
"""Since Ubuntu 24.04, apt calls needrestart in a mode that restarts, unless `restart` is set."""
_SELECTS = re.compile(r"=>?\s*1\b")  # `= 1` or `=> 1`: an override that has the service restarted


def restarts_etcd(lines: Iterable[str]) -> bool:
    """Judge the lines of apt's hook and of needrestart's settings, which come in the order in which they are read."""
    code = [line.partition("#")[0] for line in lines]
    settings = {match[1]: match[2] for line in code for match in _SETTING.finditer(line)}
    default_mode = "a" if any(map(_UBUNTU_HOOK.search, code)) else "i"  # a: restart automatically; i: ask
    if settings.get("restart", default_mode) != "a" or settings.get("ui_mode") == "e":  # e: the easy mode
        return False
    if about_etcd := [line for line in code if "etcd" in line]:
        return bool(_SELECTS.search(about_etcd[-1]))
    return settings.get("defno", "0") == "0"  # with `defno`, the default answer is not to restart
