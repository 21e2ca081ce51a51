"""The types of the values in `inventory.yaml`, each with its check and its conversions. See `schema`."""

from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Annotated, Any

from pydantic import AfterValidator, BaseModel, BeforeValidator, ConfigDict, Field, WithJsonSchema

from ...errors import UsageError
from ...values.quantities import read_size
from ..etcd import versions
from . import backup_locations, value_checks
from .durations import FORMS, INTERVALS, duration, parse_duration
from .ssh_target import SshTarget


def _split_hops(value: object) -> object:
    """Convert a comma-separated string of jump hosts, or `none`, to a list."""
    if isinstance(value, str):
        return [] if value == "none" else [part.strip() for part in value.split(",")]
    return value


def _check_version(text: str) -> str:
    versions.parse_known(text)
    return text.removeprefix("v")


def address_as_map(value: object) -> object:
    """Convert a bare address to a map with only `address`, and null to an empty map."""
    if value is None or isinstance(value, Mapping):
        return value or {}
    return {"address": value}


def port_as_map(value: object) -> object:
    """Convert a bare number to a map with only `port`."""
    return value if value is None or isinstance(value, Mapping) else {"port": value}


def _number(unit: str = "") -> BeforeValidator:
    """Accept a number in quotes too, and a duration if the number counts a `unit`."""
    return BeforeValidator(partial(value_checks.parse_number, unit=unit), json_schema_input_type=float | str)


def section(value: object) -> object:
    """Treat a section whose keys are all commented out as empty."""
    return {} if value is None else value


def _as_list(value: object) -> object:
    return [value] if isinstance(value, str) else value


def _strip_text(value: object) -> object:
    return value.strip() if isinstance(value, str) else value  # a folded YAML text ends with a line break


def _require_unit(value: object) -> object:
    """Ask for the unit of a bare number. The usual advice, to put it in quotes, would lead to a second error."""
    if isinstance(value, int | float) and not isinstance(value, bool):
        raise ValueError(f"{value} has no unit; expected {FORMS}")
    return value


def _check_duration(text: str) -> str:
    try:
        if parse_duration(text, ""):  # a duration of zero is false, and is refused below
            return text
    except UsageError as error:
        raise ValueError(f"{text!r} is not a duration; {error.hint}") from None
    raise ValueError(f"the duration {text} is zero; expected at least 1 and a unit, such as 24h (hours)")


def _check_interval(value: object) -> str:
    """Return how often the hosts take a backup, in the usual spelling: `1h` for `60m`."""
    with suppress(UsageError):
        if (interval := duration(parse_duration(str(value), ""))) in INTERVALS:
            return interval
    raise ValueError(f"{value!r} is not an interval for backups; expected one of {', '.join(INTERVALS)}")


def _parse_size(value: object) -> int:
    count = read_size(str(value))
    if not count or count >= 1 << 60:
        raise ValueError(f"{value!r} is not a size; expected a number and a unit: 500M, 10G, 1T")
    return count


def as_on_off(value: object) -> object:
    """Convert true and false back to `on` and `off`, which YAML reads as booleans."""
    if not isinstance(value, bool):
        return value
    return "on" if value else "off"


def _require_own_address_first(entries: list[str]) -> list[str]:
    if entries and entries[0] not in (value_checks.OWN_ADDRESS, *value_checks.EVERYWHERE):
        raise ValueError(
            f"the first entry is {entries[0]!r}; expected `{value_checks.OWN_ADDRESS}`, "
            f"{' or '.join(value_checks.EVERYWHERE)}, without scheme and port"
        )
    return entries


def require_port(entry: str) -> str:
    if not entry.rpartition(":")[2].isdecimal():
        raise ValueError(f"{entry!r} has no port; expected, for example, http://127.0.0.1:2381")
    return entry


def _pattern(regex: str) -> Any:
    """Put a pattern into the JSON schema, for editors. pydantic does not enforce it: our checks have better messages."""
    return Field(json_schema_extra={"pattern": f"^({regex})$"})


Name = Annotated[str, AfterValidator(value_checks.check_name), _pattern(value_checks.NAME.pattern)]
Release_ = Annotated[str, AfterValidator(_check_version), _pattern(r"v?\d+\.\d+\.\d+")]  # an etcd version
SshHost = Annotated[str, AfterValidator(value_checks.check_ssh_host)]
Advertised = Annotated[str, AfterValidator(value_checks.check_advertised)]
Alternative = Annotated[str, AfterValidator(value_checks.check_alt_name)]  # a subject alternative name
Interface = Annotated[
    str, AfterValidator(value_checks.check_interface), _pattern(value_checks.INTERFACE.pattern)
]
Hop = Annotated[str, AfterValidator(lambda text: SshTarget.parse(text).hop)]  # a jump host
User = Annotated[str, AfterValidator(value_checks.check_user), _pattern(value_checks.USER.pattern)]
Login = Annotated[str, AfterValidator(value_checks.check_login)]
RemotePath = Annotated[str, AfterValidator(value_checks.check_remote_path), _pattern("/.+")]
OwnPath = Annotated[str, AfterValidator(value_checks.check_own_path), _pattern("/.+")]
Sha256 = Annotated[str, AfterValidator(value_checks.check_sha256), _pattern(value_checks.SHA256.pattern)]
Url = Annotated[str, AfterValidator(value_checks.check_release_url), _pattern("https?://.+")]
Archive = Annotated[str, AfterValidator(value_checks.check_archive)]
LocalPath = Annotated[str, AfterValidator(value_checks.check_local_path)]
Source = Annotated[  # where a passphrase is read from
    str, AfterValidator(value_checks.check_passphrase_source), _pattern(value_checks.SOURCE.pattern)
]
Recipient = Annotated[
    str, AfterValidator(value_checks.check_recipient), _pattern(value_checks.RECIPIENT.pattern)
]
Span = Annotated[  # a duration, such as 24h
    str, AfterValidator(_check_duration), BeforeValidator(_require_unit), _pattern("([0-9.]+ ?[a-z]+ ?)+")
]
Interval = Annotated[str, BeforeValidator(_check_interval), _pattern("([0-9.]+ ?[a-z]+ ?)+")]
Size = Annotated[int, BeforeValidator(_parse_size, json_schema_input_type=str)]  # in bytes
Limit = Annotated[int, Field(ge=1), _number()]
Place = Annotated[str, AfterValidator(backup_locations.check_location)]  # a backup location
Places = Annotated[
    list[Place], BeforeValidator(_as_list, json_schema_input_type=Place | list[Place]), Field(min_length=1)
]
ClientName = Annotated[
    str, AfterValidator(value_checks.check_client_name), _pattern(value_checks.NAME.pattern)
]
Line = Annotated[str, AfterValidator(value_checks.check_line)]
CommandLine = Annotated[Line, BeforeValidator(_strip_text), Field(min_length=1)]
Texts = Annotated[list[Line], BeforeValidator(_as_list, json_schema_input_type=str | list[str])]
Listener = Annotated[str, AfterValidator(value_checks.check_listener)]
Listeners = Annotated[list[Listener], AfterValidator(_require_own_address_first)]
Count = Annotated[int, Field(ge=0, le=10000), _number()]
Argv = Annotated[list[LocalPath], Field(min_length=1)]
Port = Annotated[int, Field(ge=1, le=65535), _number()]
Days = Annotated[int, Field(ge=1, le=36500), _number("days")]
Seconds = Annotated[float, Field(gt=0, le=600), _number("seconds")]
Hops = Annotated[list[Hop], BeforeValidator(_split_hops, json_schema_input_type=str | list[str])]
SCALAR = {"type": ["string", "number", "boolean", "null"]}  # this and the next two are pieces of JSON schema
LIST = {"type": "array", "items": SCALAR}
GATES = {"type": "object", "additionalProperties": {"type": "boolean"}}  # etcd's `feature-gates`
# Any, because `settings.check` and `service.check` give better messages than a union would.
Setting = Annotated[Any, WithJsonSchema({"anyOf": [SCALAR, LIST, GATES]})]
Option = Annotated[Any, WithJsonSchema({"anyOf": [SCALAR, LIST]})]
Settings = Annotated[
    dict[str, Setting],
    BeforeValidator(section),
    Field(description="etcd flags without the leading dashes; null resets a flag to etcd's own default"),
]
Service = Annotated[
    dict[str, Option],
    BeforeValidator(section),
    Field(
        description="systemd [Service] options that override the defaults; null removes an option, a list repeats it"
    ),
]


class Section(BaseModel):
    """A map of the inventory: no unknown keys, and no conversion of types."""

    model_config = ConfigDict(extra="forbid", frozen=True, strict=True)
