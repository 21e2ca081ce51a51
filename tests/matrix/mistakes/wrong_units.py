"""The mistakes in the options of the unit. Those with a path take it from the settings, or name one that is missing."""

import posixpath

from .mistake import MILD, Mistake, word
from .styles import PROGRAM

MISSING = "/srv/missing"
NEEDING_A_PATH = {
    "WorkingDirectory": MISSING,
    "RootDirectory": MISSING,
    "EnvironmentFile": MISSING,
    "ReadWritePaths": MISSING,
    "ExecStartPre": MISSING,
    "StandardOutput": f"append:{MISSING}/etcd.log",
}
CHECKING_A_PATH = ("ConditionPathExists", "AssertPathIsDirectory")
ACCOUNTS = ("User", "Group", "SupplementaryGroups")
TOO_STRICT = {
    "ProtectSystem": "strict",
    "PrivateNetwork": "yes",
    "RestrictAddressFamilies": "AF_UNIX",
    "SystemCallFilter": "~@network-io",
    "NoExecPaths": PROGRAM,
    "ExecStartPre": "/bin/false",
    "ExecCondition": "/bin/false",
}
HARMLESS = {"ProtectSystem": "full", "ProtectHome": "yes", "PrivateTmp": "yes", "NoNewPrivileges": "yes"}


def mistakes(setup, other):
    for option, value in NEEDING_A_PATH.items():
        yield _mistake(option, value, "a missing path")
    for option in CHECKING_A_PATH:
        yield _mistake(option, MISSING, "a missing path", section="Unit")
    for option in ACCOUNTS:
        yield _mistake(option, "nobody-here", "an unknown account")
    for option, value in TOO_STRICT.items():
        yield _mistake(option, value, "too strict")
    for option, value in HARMLESS.items():
        yield _mistake(option, value, "harmless", weight=MILD)
    data = setup.settings["data-dir"]
    yield _mistake("User", "nobody", "another account")
    yield _mistake("ReadOnlyPaths", posixpath.dirname(data), "above the data")
    yield _mistake("InaccessiblePaths", data, "the data")
    yield _mistake("InaccessiblePaths", posixpath.dirname(setup.settings["cert-file"]), "the certificates")


def _mistake(option, value, way, weight=1.0, section="Service"):
    lines = (f"[{section}]", f"{option}={value}")
    return Mistake(option, way, lambda setup, other: setup.with_options(*lines), (word(option),), weight)
