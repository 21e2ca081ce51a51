"""An inventory file for the tests that edit one."""

from collections.abc import Callable
from pathlib import Path

import pytest


@pytest.fixture
def write_inventory(tmp_path: Path) -> Callable[[str], Path]:
    """Return a function that writes an inventory with the given `nodes` section, from line 3 on."""

    def write(nodes: str) -> Path:
        path = tmp_path / "inventory.yaml"
        path.write_text("cluster: demo\nversion: 3.6.14\n" + nodes)
        return path

    return write
