"""The arguments of member tasks are checked against the inventory before any host is contacted."""

from contextlib import AbstractContextManager
from pathlib import Path

import pytest
from invoke.context import Context
from invoke.exceptions import Exit

from tests import exit_codes
from tests.unit.tasks.all_tasks import TASKS

THREE_NODES = 'cluster: demo\nversion: "3.6.14"\nnodes:\n  n1: 10.0.0.1\n  n2: 10.0.0.2\n  n3: 10.0.0.3\n'
ONE_NODE = 'cluster: demo\nversion: "3.6.14"\nnodes:\n  n1: 10.0.0.1\n'

Capture = pytest.CaptureFixture[str]


class Dialled(Exception):
    """Raised where a task would contact a host."""


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Write an inventory, and make any contact with a host raise `Dialled`."""

    def session(*arguments: object, **options: object) -> AbstractContextManager[object]:
        raise Dialled

    monkeypatch.setattr("etcdctl_remote.tasks.runner.open_session.open_session", session)
    (tmp_path / "i.yaml").write_text(THREE_NODES)
    return tmp_path


@pytest.mark.parametrize(
    ("task", "flags", "messages"),
    [
        ("readdress", {"address": "10.0.0.9"}, ["--name is missing"]),
        (
            "readdress",
            {"name": "n9", "address": "nonsense"},
            ["n9: not in i.yaml", "'nonsense' is not an IP"],
        ),
        ("readdress", {"name": "n1", "address": "127.0.0.1"}, ["other members cannot reach"]),
        ("readdress", {"name": "n1", "address": "10.0.0.2"}, ["is the address of n2"]),
        ("promote", {"name": "n9"}, ["n9: not in i.yaml"]),
        ("add-node", {"name": ["n8", "n1", "n9"]}, ["n8, n9: not in i.yaml"]),
        ("move-leader", {"to": "n9"}, ["n9: not in i.yaml"]),
        ("remove-node", {}, ["--name is missing"]),
        ("replace-node", {}, ["--name is missing"]),
        ("replace-node", {"name": "n9"}, ["n9: not in i.yaml"]),
        ("replace-node", {"with_": "n9"}, ["--name is missing", "n9: not in i.yaml"]),
        (
            "replace-node",
            {"name": "n1", "with_": "n1"},
            ["--with n1 names the node that is being replaced"],
        ),
        ("backup.save", {"node": "n9"}, ["n9: not in i.yaml"]),
        ("may", {"act": "jump"}, ["--act jump", "--node is missing"]),
        ("downgrade", {"to": "2.3"}, ["unknown minor version"]),
        ("upgrade", {"to": "3.9.0"}, ["etcd 3.9 is not known"]),
    ],
)
def test_mistakes_are_reported_before_connecting(
    task: str, flags: dict[str, object], messages: list[str], folder: Path, capsys: Capture
) -> None:
    with pytest.raises(Exit) as caught:
        TASKS[task](Context(), inventory=str(folder / "i.yaml"), **flags)
    assert caught.value.code == exit_codes.USAGE
    stderr = capsys.readouterr().err
    assert [each for each in messages if each not in stderr] == [], stderr


def test_the_only_node_is_not_removed(folder: Path, capsys: Capture) -> None:
    (folder / "i.yaml").write_text(ONE_NODE)
    with pytest.raises(Exit) as caught:
        TASKS["remove-node"](Context(), inventory=str(folder / "i.yaml"), name="n1")
    assert caught.value.code == exit_codes.USAGE
    assert "n1 is the only node of i.yaml" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("task", "flags"),
    [
        ("remove-node", {"name": "n9"}),  # the cluster may have a member that the inventory lacks
        ("remove-node", {"name": "8e9e05c52164694d"}),  # a member's ID
        ("replace-node", {"name": "n9", "with_": "n1"}),
        ("replace-node", {"name": "n1"}),
        ("readdress", {"name": "n1", "address": "10.0.0.1"}),
        ("readdress", {}),
        ("may", {"node": ["n9"]}),
        ("promote", {}),
        ("add-node", {}),
        ("downgrade", {"to": "3.5"}),
    ],
)
def test_request_that_the_inventory_cannot_rule_out_goes_to_the_hosts(
    task: str, flags: dict[str, object], folder: Path, capsys: Capture
) -> None:
    with pytest.raises(Exit) as caught:
        TASKS[task](Context(), inventory=str(folder / "i.yaml"), **flags)
    assert caught.value.code == exit_codes.FAILED  # `Dialled` is reported as a bug
    assert "Dialled" in capsys.readouterr().err
