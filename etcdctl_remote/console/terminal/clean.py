"""Make remote text safe to show.

A host's output may carry escape sequences that move the cursor, set the window's title or
hide lines. None of that reaches a terminal or a log.
"""

import re

from ...values.secret import redact

_ESCAPES = re.compile(
    r"\x1b\[[0-?]*[ -/]*[@-~]"  # CSI: colours, cursor
    r"|\x1b[\]PX^_].*?(?:\x07|\x1b\\|$)"  # OSC, DCS, SOS, PM, APC: up to their end
    r"|\x1b[ -/]*[0-~]?",  # two-character escapes
    re.DOTALL,
)
_CONTROLS = re.compile(
    "[\x00-\x08\x0b-\x1f\x7f-\x9f\u200e\u200f\u2028\u2029\u202a-\u202e\u2066-\u2069\ud800-\udfff]"
)
"""C0 controls except tab and newline, DEL, C1 controls, line separators, marks of writing direction, surrogates."""


def clean(text: str) -> str:
    """Remove escape sequences and control characters; keep newlines, make tabs spaces."""
    return _CONTROLS.sub("", _ESCAPES.sub("", text.replace("\r\n", "\n"))).expandtabs(8)


def escape_controls(document: str) -> str:
    """Escape the control characters in a JSON document, so it is safe to show and its strings keep their values."""
    return _CONTROLS.sub(lambda match: f"\\u{ord(match[0]):04x}", document)


def one_line(text: str) -> str:
    """Clean the text, fold it into a single line, and redact any login (credentials) in it."""
    return redact(" ".join(clean(text).split()))
