"""The import rules in pyproject.toml order the folders. This test covers the files within them."""

from graphlib import TopologicalSorter

import grimp


def test_no_files_import_each_other_in_a_circle():
    """Imports for types and inside functions count too. A CycleError names the files."""
    graph = grimp.build_graph("etcdctl_remote", cache_dir=None)
    imports = {module: graph.find_modules_directly_imported_by(module) for module in graph.modules}
    assert "etcdctl_remote.errors" in imports["etcdctl_remote.plan.execute"]
    TopologicalSorter(imports).prepare()
