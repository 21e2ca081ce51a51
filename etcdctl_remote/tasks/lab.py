"""The tasks for labs: local containers that act as real hosts, for trying things out."""

import os
from importlib.util import find_spec
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING

from invoke.context import Context

from ..errors import UsageError
from ..local import presence
from .runner.flags import command, helps
from .runner.running import changing_without_question, screen

if TYPE_CHECKING:
    from ..features.lab.nodes import Lab


@changing_without_question
@helps(
    nodes="how many nodes to start (default: 3)",
    os="the nodes' operating system: debian12, debian13, debian13-uutils or debian14-uutils; "
    "separate several by commas to mix them (default: debian12)",
    name="the lab's name; its files are in .lab/NAME (default: lab)",
)
def lab_up(
    context: Context, nodes: int = 3, os: str = "debian12", name: str = "lab", output: str = "text"
) -> None:
    """Start local test hosts and write their inventory.

    The hosts are containers with systemd and sshd. Needs a container engine
    and the `lab` extra. Exits 4 if a lab of this name exists with other
    settings.

    Example: `etcdctl-remote lab.up --name demo`
    """
    lab_module = _import_lab()
    out = screen(output)
    existing = lab_module.find(name)
    if existing is None:
        _require_writable(lab_module.DEFAULT_STATE)
    has_inventory = existing is not None and presence.is_file(existing.inventory)
    started = lab_module.up(name, lab_module.Shape(nodes=nodes, os=os), say=out.note)
    outcome = "kept as it was" if has_inventory else "written"
    out.result(
        f"{started.inventory} {outcome}. Next: `deploy -i {started.inventory}`.", _lab_document(started)
    )


@command
def lab_list(context: Context, output: str = "text") -> None:
    """List the labs created in this folder.

    Shows the lab, name and address of each node.

    Example: `etcdctl-remote lab.list`
    """
    lab_module = _import_lab()
    out = screen(output)
    labs, others = _by_folder(lab_module)
    rows = (f"{lab.name}  {node.name}  {node.address}" for lab in labs for node in lab.nodes)
    for lab in others:
        out.note(_describe_foreign_lab(lab))
    out.result(
        "\n".join(rows) or "there is no lab in this folder", {"labs": [_lab_document(lab) for lab in labs]}
    )


@changing_without_question
@helps(name="the lab's name (default: lab)")
def lab_down(context: Context, name: str = "lab", output: str = "text") -> None:
    """Delete a lab created in this folder.

    Deletes its nodes with all their data, its network and its files, without
    asking.

    Example: `etcdctl-remote lab.down --name demo`
    """
    lab_module = _import_lab()
    out = screen(output)
    was_removed = lab_module.down(name, say=out.note)
    if not was_removed:
        _, others = _by_folder(lab_module)
        for other in others:
            if other.name == name:
                out.note(_describe_foreign_lab(other))
    out.result(
        f"{name} is removed" if was_removed else f"there is no lab {name}",
        {"lab": name, "removed": was_removed},
    )


def _import_lab() -> ModuleType:
    """Import the module that runs labs. It needs the optional package docker, which an operator of real hosts may lack."""
    if find_spec("docker") is None:
        from ..local.extras import extra_install_command

        raise UsageError("the lab needs the docker package", extra_install_command("lab"))
    from ..features.lab import nodes

    return nodes


def _require_writable(folder: Path) -> None:
    place = folder if presence.exists(folder) else folder.absolute().parent
    if not os.access(place, os.W_OK | os.X_OK):
        raise UsageError(
            f"cannot store the lab's files in {folder.absolute()}: {place.absolute()} is not writable",
            "run the task in a folder that you can write to",
        )


def _by_folder(lab_module: ModuleType) -> tuple[list[Lab], list[Lab]]:
    """Split the labs into those created in this folder and those of other folders."""
    here = lab_module.DEFAULT_STATE.resolve()  # ./.lab, with a `state` folder for each lab
    labs: list[Lab] = lab_module.list_labs()
    local_labs = [lab for lab in labs if lab.state.resolve().parent == here]
    return local_labs, [lab for lab in labs if lab not in local_labs]


def _describe_foreign_lab(lab: Lab) -> str:
    from ..features.lab.hosts import LABEL

    hosts = [*lab.nodes, lab.jump] if lab.jump else [*lab.nodes]
    names = " ".join(host.container for host in hosts)
    return (
        f"lab {lab.name} was created in {lab.state.parent.parent}. To remove it, run "
        f"`lab.down --name {lab.name}` there; "
        f"if that folder was deleted, run `docker rm -fv {names}; docker network prune --filter label={LABEL}={lab.name}`"
    )


def _lab_document(lab: Lab) -> dict[str, object]:
    nodes = {node.name: node.address for node in lab.nodes}
    return {"lab": lab.name, "inventory": str(lab.inventory), "nodes": nodes}
