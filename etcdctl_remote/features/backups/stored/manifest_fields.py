"""The types of a manifest's values, as pydantic validates them. Pure."""

import re
from datetime import UTC, datetime
from typing import Annotated, Any

from pydantic import AfterValidator, AwareDatetime, BeforeValidator, Field, StringConstraints

from ....values import untrusted

MESSAGE_LENGTH = 500
"""Characters kept of a message, so that a manifest with all its drills stays small enough to be read."""
YEARS = range(2000, 9000)
"""Years that are safe for date arithmetic: adding an hour at the end of the calendar would overflow."""


def full_match(pattern: str) -> StringConstraints:
    return StringConstraints(pattern=re.compile(rf"\A(?:{pattern})\Z"))


def require_keys(document: object, *keys: str) -> dict[str, Any]:
    """Return the document; ValueError unless it is a JSON object with these keys."""
    if not isinstance(document, dict):
        raise ValueError("it is not a JSON object")
    if missing := [key for key in keys if key not in document]:
        raise ValueError(f"it has no {' and no '.join(missing)}")
    return document


def with_keys(*keys: str) -> BeforeValidator:
    """Require these keys in a document, although its class has defaults for them."""
    return BeforeValidator(lambda document: require_keys(document, *keys))


def _in_utc(time: datetime) -> datetime:
    if time.year not in YEARS:
        raise ValueError("it is not a plausible time for a backup")
    return time.astimezone(UTC)


# `Hex` is a hexadecimal string in JSON, `Time` is ISO 8601 with a time zone, and a `Message` is cut to one short line.
Count = Annotated[int, Field(strict=True, ge=0, le=untrusted.MAX_INT64)]
Seconds = Annotated[float, Field(strict=True, ge=0, le=1e9)]
Hex = Annotated[int, BeforeValidator(lambda text: int(untrusted.matching(untrusted.HEX, text), 16))]
Time = Annotated[
    AwareDatetime, BeforeValidator(lambda text: datetime.fromisoformat(str(text))), AfterValidator(_in_utc)
]
NodeName = Annotated[str, full_match(untrusted.MEMBER.pattern)]
Sha256 = Annotated[str, full_match(untrusted.SHA256.pattern)]
Message = Annotated[str, BeforeValidator(lambda text: untrusted.line(text, MESSAGE_LENGTH))]


def format_time(time: datetime) -> str:
    """Write an instant as `Time` reads it."""
    return time.astimezone(UTC).isoformat()
