"""The mistakes in the owners and modes of what etcd runs, reads and writes, and of the folders on the way."""

import posixpath

from .mistake import MILD, Mistake, word
from .styles import CONFIG, PROGRAM, STYLES, VARIABLES

OF_A_FOLDER = {"only for root": "chown root: {0} && chmod 700 {0}", "without x": "chmod a-x {0}"}
ONLY_FOR_ROOT = "chmod 600 {0}"


def mistakes(setup, other):
    data = setup.settings["data-dir"]
    certificates = posixpath.dirname(setup.settings["cert-file"])
    for folder in (data, certificates, posixpath.dirname(certificates)):
        for way, command in OF_A_FOLDER.items():
            yield _mistake(folder, way, command)
    yield _mistake(data, "read-only", "chmod 500 {0}")
    yield _mistake(data, "open to all", "chmod 777 {0}", weight=MILD)
    yield _mistake(f"{data}/member", "made by root", "mkdir -p -m 700 {0} && chown -R root: {0}")
    yield _mistake(PROGRAM, "without x", "chmod a-x {0}")
    yield _mistake(PROGRAM, "only for root", "chown root: {0} && chmod 700 {0}")
    yield _mistake(CONFIG, "only for root", ONLY_FOR_ROOT, weight=2.0, styles=("file",))
    # systemd reads this file as root, so it probably works all the same.
    yield _mistake(VARIABLES, "only for root", ONLY_FOR_ROOT, weight=MILD, styles=("variables",))


def _mistake(path, way, command, weight=1.0, styles=STYLES):
    def make(setup, other):
        return setup.with_commands(command.format(path))

    return Mistake(path, way, make, (word(path),), weight, styles=styles)
