"""The package declares every dependency and ships every file that it needs in a fresh environment."""

import ast
import posixpath
import re
import shlex
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from importlib.metadata import packages_distributions
from pathlib import Path
from zipfile import ZipFile

import pytest

from etcdctl_remote.local.extras import extra_install_command
from tests.unit.syntax import nodes_of, package_sources, tree_of

ROOT = Path(__file__).resolve().parents[2]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]

LINK = re.compile(r"\]\((?![a-z]+:|#)([^)#\s]+)")
"""Captures the target of a Markdown link, `](target)`, unless it is a URL or only an anchor."""
EXTRAS = {
    "lab": ("features/lab/",),
    "offsite": (
        "features/backups/locations/amazon.py",
        "features/backups/locations/cloud.py",
        "features/backups/locations/cloud_errors.py",
    ),
}
"""For each extra, the files and folders that may import its packages."""
ONLY_LIMITED = {"bcrypt"}
"""Dependencies of our dependencies, which are stated only to limit their version."""


def find_imports(folder: Path) -> Iterator[tuple[str, Path]]:
    """Yield each top-level module that a source file imports, also inside a function, with the file's path."""
    for path in folder.rglob("*.py"):
        for node in nodes_of(path.read_text("utf-8")):
            if isinstance(node, ast.Import):
                yield from ((alias.name.partition(".")[0], path) for alias in node.names)
            elif isinstance(node, ast.ImportFrom) and node.level == 0 and node.module:
                yield node.module.partition(".")[0], path


def distribution_names(requirements: list[str]) -> set[str]:
    """Return the names without their versions: `PyYAML>=6` gives `pyyaml`."""
    return {re.split(r"[^A-Za-z0-9_.-]", line)[0].lower() for line in requirements}


def test_every_import_is_a_stated_dependency() -> None:
    core = distribution_names(PROJECT["dependencies"])
    extras = {name: distribution_names(lines) for name, lines in PROJECT["optional-dependencies"].items()}
    distributions = packages_distributions()
    used: set[str] = set()
    for module, path in find_imports(ROOT / "etcdctl_remote"):
        if module in sys.stdlib_module_names or module == "etcdctl_remote":
            continue
        names = {name.lower() for name in distributions[module]}
        # The path in the package, such as `lab/model.py`.
        place = "/".join(path.relative_to(ROOT).parts[1:])
        # Besides the core dependencies, a file may import those of its extra.
        allowed = core.union(*(extras[name] for name, where in EXTRAS.items() if place.startswith(where)))
        assert names & allowed, f"{path} imports {module}, which no dependency gives"
        used |= names
    assert core.union(*extras.values()) - used == ONLY_LIMITED


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> ZipFile:
    """Build the wheel that `pip install` gets."""
    folder = tmp_path_factory.mktemp("dist")
    build = [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", str(folder)]
    subprocess.run(build, cwd=ROOT, check=True, capture_output=True)
    (path,) = folder.iterdir()
    return ZipFile(path)


def test_wheel_contains_the_manual_and_its_links_resolve(wheel: ZipFile) -> None:
    names = set(wheel.namelist())
    assert "etcdctl_remote/py.typed" in names
    pages = {name for name in names if name.startswith("etcdctl_remote/manual/") and name.endswith(".md")}
    assert {f"etcdctl_remote/manual/{path.relative_to(ROOT)}" for path in ROOT.glob("docs/**/*.md")} <= pages
    for page in pages:
        for target in LINK.findall(wheel.read(page).decode()):
            place = posixpath.normpath(posixpath.join(posixpath.dirname(page), target))
            assert any(name == place or name.startswith(f"{place}/") for name in names), f"{page}: {target}"

    # The description for the package index has no relative link.
    (metadata,) = (wheel.read(name).decode() for name in names if name.endswith("/METADATA"))
    assert "installs and maintains etcd clusters" in metadata
    assert LINK.findall(metadata) == []


def test_a_wheel_has_every_script(wheel: ZipFile) -> None:
    paths = list(ROOT.glob("etcdctl_remote/**/*.sh"))
    assert paths
    for path in paths:
        assert wheel.read(str(path.relative_to(ROOT))) == path.read_bytes()


def test_manual_pages_are_referenced_only_through_the_page_function() -> None:
    """An installed package has the pages in another place."""
    for path, text in package_sources().items():
        if "docs/" not in text:
            continue
        tree = tree_of(text)
        calls = [node for node in ast.walk(tree) if isinstance(node, ast.Call)]
        page_arguments = {
            id(word) for call in calls if getattr(call.func, "id", "") == "page" for word in call.args
        }
        # No string but an argument of `page(...)` may name a page.
        for node in ast.walk(tree):
            if (
                isinstance(node, ast.Constant)
                and isinstance(node.value, str)
                and id(node) not in page_arguments
            ):
                assert not re.search(r"(?<![/\w])docs/[\w/.-]+\.md", node.value), f"{path}:{node.lineno}"


def test_install_hint_of_an_extra_lists_its_packages() -> None:
    for extra, lines in PROJECT["optional-dependencies"].items():
        words = shlex.split(extra_install_command(extra))
        assert words[:4] == [sys.executable, "-m", "pip", "install"]
        assert distribution_names(words[4:]) == distribution_names(lines)
