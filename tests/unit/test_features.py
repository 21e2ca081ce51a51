"""Each feature holds all that only it uses. The import rules in pyproject.toml keep the core from importing one."""

import re
from collections import defaultdict
from functools import cache
from pathlib import Path

import grimp

import etcdctl_remote
from etcdctl_remote import scripts
from tests import host_scripts

PACKAGE = Path(etcdctl_remote.__file__).parent
FEATURES = {path.parent.name for path in PACKAGE.glob("features/*/__init__.py")}
PROGRAM = "the program"
"""Uses what runs around every task."""


def find_users():
    """Return the files that use each module or script directly."""
    graph = grimp.build_graph("etcdctl_remote", cache_dir=None)
    paths = {name: PACKAGE.parent / f"{name.replace('.', '/')}.py" for name in graph.modules}
    modules = {name: path for name, path in paths.items() if path.exists()}  # without the packages
    users = defaultdict(set)
    for name, path in modules.items():
        for imported in graph.find_modules_directly_imported_by(name) & modules.keys():
            users[modules[imported]].add(path)
        for script in re.findall(r"""scripts\.load\(["']([\w/.]+)""", path.read_text("utf-8")):
            users[scripts.path_of(script)].add(path)
    for script in host_scripts.TEXTS:
        for used in host_scripts.used_by(script):
            users[scripts.path_of(used)].add(scripts.path_of(script))
    return dict(users)


def owner_by_place(path):
    """Name the feature or the program that a file belongs to; None for a file of the core."""
    match path.relative_to(PACKAGE).with_suffix("").parts:
        case ("features", name, *_) | ("tasks", name) if name in FEATURES:
            return name
        case ("tasks" | "program" | "checkout", *_):
            return PROGRAM
    return None


def misplaced(users):
    """Return the files of the core that only one feature reaches, each with that feature."""

    @cache
    def reached_by(path):
        owner = owner_by_place(path)
        return {owner} if owner else set().union(*map(reached_by, users.get(path, ())))

    core = (path for path in users if not owner_by_place(path))
    return {
        str(path.relative_to(PACKAGE)): feature
        for path in core
        for feature in FEATURES
        if reached_by(path) == {feature}
    }


def test_nothing_in_the_core_serves_only_one_feature():
    assert misplaced(find_users()) == {}


def test_a_script_that_one_feature_reaches_through_the_core_is_found():
    users = {
        PACKAGE / "scripts/data/a.sh": {PACKAGE / "plan/a.py"},
        PACKAGE / "plan/a.py": {PACKAGE / "features/backups/save.py", PACKAGE / "tasks/backups.py"},
        PACKAGE / "plan/b.py": {PACKAGE / "features/backups/save.py", PACKAGE / "tasks/deploy.py"},
    }
    assert misplaced(users) == {"scripts/data/a.sh": "backups", "plan/a.py": "backups"}


def test_each_file_of_tasks_has_the_name_of_a_feature():
    about_the_program = {"__init__", "collection", "completion", "help"}
    assert {path.stem for path in PACKAGE.glob("tasks/*.py")} - FEATURES == about_the_program


def test_each_feature_says_where_to_start_reading():
    texts = {name: (PACKAGE / "features" / name / "__init__.py").read_text("utf-8") for name in FEATURES}
    starts = {name: re.search(r"[Ss]tart with `(\S+)`", text) for name, text in texts.items()}
    lost = [
        name
        for name, start in starts.items()
        if not (start and (PACKAGE / "features" / name / start[1]).exists())
    ]
    assert lost == []


def test_the_folders_of_the_unit_tests_mirror_the_package():
    tests = Path(__file__).parent
    folders = {path.parent.relative_to(tests) for path in tests.rglob("test_*.py")}
    assert [folder for folder in folders if not (PACKAGE / folder).is_dir()] == []
