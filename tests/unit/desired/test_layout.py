"""Only `Layout` defines the paths on a host.

The tests search the source for paths such as /etc/etcd. A second copy of a path would ignore the `paths` of an
inventory, or be forgotten in a change.
"""

import re
from pathlib import Path

import pytest

import etcdctl_remote
from etcdctl_remote.desired import layout
from etcdctl_remote.desired.host import render
from etcdctl_remote.desired.layout import Layout

PACKAGE = Path(etcdctl_remote.__file__).parent
FIXED = [path for name, path in vars(Layout).items() if name.isupper() and "/" in path]  # such as the unit's
# /etc/etcd or /var/lib/etcd, but not the start of a longer name such as /etc/etcd-other.
DEFAULT_DIRECTORIES = rf"({Layout().config}|{Layout().data})(?![\w-])"
# A known file below a variable, as in `$config/pki` or `{paths.config}/identity`.
BELOW_CONFIG = r"config\}?/(pki|member|identity|etcdctl\.env|before-restore|backup\.sh)"
PATHS = re.compile("|".join([*map(re.escape, FIXED), DEFAULT_DIRECTORIES, BELOW_CONFIG]))


def files_matching(pattern: re.Pattern[str]) -> set[str]:
    """List the package's files and templates that match, except the lab's and the layout itself."""
    files = [*PACKAGE.rglob("*.py"), *PACKAGE.rglob("*.sh"), *render.templates().iterdir()]
    others = (file for file in files if file != Path(layout.__file__) and "lab" not in file.parts)
    return {f"{file.parent.name}/{file.name}" for file in others if pattern.search(file.read_text("utf-8"))}


def test_no_other_file_spells_a_path_of_the_layout():
    """Two files are exempt.

    `value_checks.py` lists the system's directories, which an inventory may not claim. `durable.sh` syncs the links of
    `systemctl enable`, whose place systemd chooses.
    """
    assert files_matching(PATHS) == {"inventory/value_checks.py", "lib/durable.sh"}


def test_no_other_file_builds_the_arguments_of_etcdctl():
    """A script that chooses its endpoint gets the arguments from lib/client.sh. `--cacert=` with a variable is a copy."""
    assert files_matching(re.compile(r"--cacert=[\"{$]")) == {"lib/client.sh"}


@pytest.mark.parametrize(
    ("path", "version"),
    [
        ("/opt/etcd/v3.6.14/etcd", "3.6.14"),
        ("/opt/etcd/v3.6.14/etcd (deleted)", "3.6.14"),  # as /proc shows a running program that was removed
        ("/opt/etcd/v3.6.14.new/etcd", ""),
        ("/srv/opt/etcd/v3.6.14/etcd", ""),
    ],
)
def test_a_release_is_known_by_its_directory(path, version):
    assert Layout.release_of(path) == version
