"""Procedures ask the installation for the fact that they need, and never whether the cluster is `managed`.

A cluster is `managed` if we installed it, and attached if another tool did. An `Installation` hides the difference.
"""

import ast

from tests.unit.syntax import find_all, package_sources, tree_of

# The modules outside the inventory that may choose by `managed`.
CHOOSERS = {
    "observed/diagnosis/remedies.py",
    "tasks/runner/parts.py",
    "engine/installation/choice.py",
    "features/members/remove.py",
    "features/status/may.py",
    "tasks/adoption.py",
    "tasks/runner/checked_session.py",
}


def test_only_the_inventory_and_the_listed_modules_read_managed():
    readers = {
        path
        for path, source in package_sources().items()
        if any(node.attr == "managed" for node in find_all(tree_of(source), ast.Attribute))
    }
    assert {path for path in readers if not path.startswith("desired/inventory/")} - CHOOSERS == set()
