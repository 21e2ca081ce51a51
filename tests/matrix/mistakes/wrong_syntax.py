"""Typing errors in the text of the unit, the file of variables and the configuration file."""

from dataclasses import replace

from .mistake import MILD, Mistake, word
from .styles import CONFIG, STYLES, UNIT, VARIABLES

SLIPS = {
    (UNIT, STYLES): {
        "no section": (r"\[Service\]\n", ""),
        "a mistyped key": ("ExecStart=", "ExecStrat="),
        "an unclosed quote": (r"(ExecStart=\S+)", r'\1 "'),
        "a second command": (r"(?=\[Install\])", "ExecStart=/bin/true\n"),
    },
    (UNIT, ("flags",)): {
        "a missing backslash": (r"\\(?=\n  --listen-peer-urls)", ""),
        "a space after a backslash": (r"\\(?=\n  --listen-peer-urls)", "\\\\ "),
    },
    (VARIABLES, ("variables",)): {
        "export": ("(?m)^ETCD_", "export ETCD_"),
        "an unclosed quote": (r'"(?=\nETCD_LISTEN_CLIENT_URLS)', ""),
        "a comment after a value": (r"(?=\nETCD_ELECTION_TIMEOUT)", " # milliseconds"),
    },
    (CONFIG, ("file",)): {
        "a tab": ("\n  cert-file", "\n\tcert-file"),
        "a missing colon": ("initial-cluster-state:", "initial-cluster-state"),
        "an unclosed quote": ("initial-cluster-token: ", 'initial-cluster-token: "'),
        "an indented key": ("\ndata-dir", "\n  data-dir"),
    },
}
"""By the file and the styles that have it: a pattern, and what replaces it."""


def mistakes(setup, other):
    for (path, styles), slips in SLIPS.items():
        for way, slip in slips.items():
            yield Mistake(path, way, _with_slip(path, slip), (word(path),), weight=2.0, styles=styles)
    for path, style in ((UNIT, "flags"), (VARIABLES, "variables"), (CONFIG, "file")):
        make = _with_slip(path, ("\n", "\r\n"))
        yield Mistake(path, "line ends of Windows", make, (word(path),), weight=2 * MILD, styles=(style,))


def _with_slip(path, slip):
    return lambda setup, other: replace(setup, slips={path: slip})
