"""Which inventory a task uses: the named one, and never a folder."""

import os
from pathlib import Path

import pytest
from invoke.context import Context

from etcdctl_remote.errors import UsageError
from etcdctl_remote.tasks.deploy import init
from etcdctl_remote.tasks.runner.inventory_choice import choose_inventory, inventory_flag

REAL_INVENTORY = "cluster: demo\nversion: 3.6.14\nnodes: {n1: 10.0.0.11}\n"


@pytest.fixture(autouse=True)
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Change into an empty folder, and clear the inventory variables."""
    monkeypatch.chdir(tmp_path)
    for name in ("ETCDCTLREMOTE_INVENTORY", "ETCDCTL_REMOTE_INVENTORY"):
        monkeypatch.delenv(name, raising=False)
    return tmp_path


def refusal_message(path: str = "") -> str:
    with pytest.raises(UsageError) as caught:
        choose_inventory(path)
    return str(caught.value)


def test_folder_given_as_inventory_is_refused(here: Path) -> None:
    (here / "mine").mkdir()
    assert "mine is a folder\n  → give a file, for example -i mine/inventory.yaml" in refusal_message("mine/")


def test_missing_inventory_is_refused_with_a_hint() -> None:
    message = refusal_message("/nonexistent/inventory.yaml")
    assert "no such file\n  → go to the folder of your inventory, or give its path" in message


def test_unreadable_inventory_path_is_refused() -> None:
    assert "cannot be read: File name too long" in refusal_message("x" * 300)
    assert "~nobody-of-this-name" in refusal_message("~nobody-of-this-name/x")


def test_the_older_variable_goes_on_working(monkeypatch: pytest.MonkeyPatch, here: Path) -> None:
    for name in ("old", "new"):
        (here / name).write_text(REAL_INVENTORY)
    monkeypatch.setenv("ETCDCTL_REMOTE_INVENTORY", "old")
    assert choose_inventory("") == Path("old")

    # If both variables are set, they must agree, unless -i is given.
    monkeypatch.setenv("ETCDCTLREMOTE_INVENTORY", "new")
    with pytest.raises(UsageError, match="name different inventories: new and old"):
        choose_inventory("")
    assert choose_inventory("new") == Path("new")
    monkeypatch.setenv("ETCDCTL_REMOTE_INVENTORY", "new")
    assert choose_inventory("") == Path("new")


@pytest.mark.parametrize("name", ["ETCDCTLREMOTE_INVENTORY", "ETCDCTL_REMOTE_INVENTORY"])
def test_an_empty_variable_does_not_choose_the_default(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    Path("inventory.yaml").write_text(REAL_INVENTORY)
    monkeypatch.setenv(name, "")
    assert f"${name} is set but empty" in refusal_message()
    assert choose_inventory("inventory.yaml") == Path("inventory.yaml")
    assert inventory_flag("inventory.yaml") == " -i inventory.yaml", (
        "printed commands would be refused without it"
    )


def test_inventory_given_as_a_pipe_is_not_read_early(here: Path) -> None:
    """With `-i <(sops -d inventory.yaml)`, an early read would consume the content."""
    os.mkfifo(here / "pipe")
    assert choose_inventory("pipe") == Path("pipe")


@pytest.mark.parametrize(
    # The value of -i, that of the environment variable, and the flag that the suggested commands must have.
    ("path", "variable", "flag"),
    [
        ("", "", ""),
        ("./inventory.yaml", "", ""),
        ("my prod.yaml", "", " -i 'my prod.yaml'"),
        ("", "other.yaml", " -i inventory.yaml"),
        ("other.yaml", "other.yaml", " -i other.yaml"),
    ],
)
def test_init_suggests_commands_that_use_the_new_inventory(
    path: str, variable: str, flag: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """Without -i, they could deploy another cluster."""
    if variable:
        monkeypatch.setenv("ETCDCTLREMOTE_INVENTORY", variable)
    init(Context(), cluster="demo", node=["n1=10.0.0.11"], inventory=path)
    assert capsys.readouterr().out.endswith(f"Next: `check{flag}`, then `deploy{flag}`.\n")
