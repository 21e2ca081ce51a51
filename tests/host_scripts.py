"""The scripts for hosts, shared ones and those of the features, by the names that `scripts.load` takes."""

import re

from etcdctl_remote import scripts


def _names():
    for path in scripts.FOLDER.rglob("*.sh"):
        yield str(path.relative_to(scripts.FOLDER).with_suffix(""))
    for path in scripts.FEATURES.glob("*/scripts/**/*.sh"):
        feature, _, *rest = path.relative_to(scripts.FEATURES).with_suffix("").parts
        if feature != "lab":  # its scripts reach only its own containers
            yield "/".join([feature, *rest])


TEXTS = {name: scripts.path_of(name).read_text("utf-8") for name in sorted(_names())}
SCRIPT_NAMES = {name for name in TEXTS if "lib" not in name.split("/")}  # without the libraries


def code(name):
    """Return a file without its comment lines."""
    return re.sub(r"^ *#.*\n", "", TEXTS[name], flags=re.M)


def used_by(name):
    """Name the files that a script includes with a line `. lib/NAME.sh`, or quotes with `$(cat NAME.sh)`."""
    libraries = re.findall(r"^\. (\S+)\.sh", code(name), re.M)
    quoted = re.findall(r"\(cat (\S+)\.sh", code(name))
    return {*(scripts.library_name(library, name) for library in libraries), *quoted}
