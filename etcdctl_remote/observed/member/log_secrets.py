"""Take the secrets out of what etcd and systemd log. Every reader of a member's log passes its lines through here. Pure.

etcd and systemd repeat what they were given: variables, command lines, and the lines of a unit that they cannot parse.
A value stays only if it belongs to a setting of etcd that holds no secret.

The log is filtered where it enters, so that no screen, JSON or journal can repeat a secret.
"""

import json
import re
from contextlib import suppress

from ...desired.etcd import settings
from ...values.secret import HIDDEN, redact

_MAY_HAVE_SECRET = re.compile(
    r'(?i)password|secret|token|discovery|ignoring|etcd_|--user|"args"|@|^/|(?-i:[A-Z0-9_]{2}=)'
)
_VARIABLE = re.compile(
    r"(?:(?<![\w,])(?=ETCD_\w+=|[A-Z]+_[A-Z0-9_]+=|[A-Z]*PASS)|(?<=assignment ')(?:export )?)([^\s=]{1,99})="
)
"""`NAME=` for a name like ETCD_NAME, MY_VAR or DBPASS, or for any name after systemd's `assignment '`."""
_PLACE = re.compile(r"': /\S+$")
"""The `': /etc/default/etcd` with which systemd ends its complaint about a line of that file. It stays visible."""
_UNIT_LINE = re.compile(r"""^(/\S+:[0-9]+: .*?(?:: |specifiers in | ['"][\w-]*(?![\w'"-])))(?!$).+""")
"""systemd's complaint `FILE:LINE: words: quoted text` about a unit. The group is the safe part, before the quoted text."""
_FLAG = re.compile(r"""(?<![\w-])(?:--?([a-z][\w-]{0,99})[= ]|(password):)""")  # --NAME=, -NAME or password:
_REJECTED_VALUE = re.compile(r'(?<=invalid value ").{0,300}(?=" for (?:flag )?-?([\w-]+))')
_URL_PATH = re.compile(r"""(https?://[^/\s"']+/)[^\s"']+""")
_SHELL_TRACE = re.compile(r"\++[ \w/.(]")
"""How a line of `set -x` begins, also with a prompt such as `+start.sh:3:`. Any of its words may be a password."""
_WITH_TOKEN = ("path", "key", "memberKey", "clusterSizeKey", "membersKeyPrefix")
"""The fields of the log in which etcd's cluster discovery repeats its token."""
_SECRET_WORDS = re.compile("password|secret|token")


def without_secrets(message: str) -> str:
    """Return a message of the log, which may be etcd's JSON, with `…` in the place of each secret."""
    if is_shell_trace(message):
        return f"+ {HIDDEN}"
    if not _MAY_HAVE_SECRET.search(message):
        return message
    with suppress(ValueError, RecursionError):
        if isinstance(fields := json.loads(message), dict):
            shown = _in_fields(fields)
            if shown == fields:
                return message
            return json.dumps(shown, separators=(",", ":"), ensure_ascii=False)
    return _in_text(message, of_discovery="discovery" in message.lower())


def is_shell_trace(message: str) -> bool:
    return bool(_SHELL_TRACE.match(message))


def is_shown(flag: str) -> bool:
    """Whether this is one of etcd's settings, and holds no password and no token of a discovery."""
    return flag in settings.flags() and not _is_secret(flag)


def _is_secret(name: str) -> bool:
    if name in ("initial-cluster-token", "auth-token-ttl"):  # no secrets, despite the word `token`
        return False
    return name in ("discovery", "discovery-url", "discovery-user") or bool(_SECRET_WORDS.search(name))


def _flag_of(variable: str) -> str:
    return variable.removeprefix("ETCD_").lower().replace("_", "-")


def _in_fields(fields: dict[str, object]) -> dict[str, object]:
    """Hide the secrets in a JSON entry, in every field: etcd also logs a discovery's token as the cluster token."""
    of_discovery = any("discovery" in str(fields.get(name)) for name in ("msg", "caller"))
    hidden = {"args", *filter(_is_secret, fields), *(_WITH_TOKEN if of_discovery else ())}
    if not is_shown(_flag_of(str(fields.get("variable-name")))):
        hidden.add("variable-value")
    secrets = [fields[name] for name in hidden if fields.get(name)]

    def hide(value: object) -> object:
        if value in secrets:
            return HIDDEN
        if isinstance(value, list):
            return list(map(hide, value))
        return _in_text(value, of_discovery=of_discovery) if isinstance(value, str) else value

    return {name: hide(value) for name, value in fields.items()}


def _in_text(text: str, *, of_discovery: bool) -> str:
    """Hide the secrets in plain text. We cannot tell where a secret ends, so the rest of the text is hidden too."""
    if of_discovery:
        text = _URL_PATH.sub(rf"\1{HIDDEN}", text)
    text = _UNIT_LINE.sub(rf"\1{HIDDEN}", redact(text))
    # In `invalid value "VALUE" for flag -NAME`, the whole match is VALUE, and group 1 is NAME.
    text = _REJECTED_VALUE.sub(lambda match: HIDDEN if _is_secret(_flag_of(match[1])) else match[0], text)
    secret_starts = [match.end() for match in _VARIABLE.finditer(text) if not is_shown(_flag_of(match[1]))]
    secret_starts += [
        match.end()
        for match in _FLAG.finditer(text)
        if match[1] == "user" or _is_secret(match[1] or match[2])
    ]
    if not secret_starts:
        return text
    place = _PLACE.search(text)
    return f"{text[: min(secret_starts)]}{HIDDEN}{place[0] if place else ''}"
