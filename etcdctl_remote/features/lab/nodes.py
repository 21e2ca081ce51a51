"""Labs: nodes with their own addresses on a network of their own, found again by their labels.

A lab belongs to the folder that holds its files. Another folder may have a lab of the same name.
"""

import contextlib
import re
import shutil
from collections.abc import Sequence
from http import HTTPStatus
from pathlib import Path

from docker.errors import APIError
from docker.models.containers import Container

from ...errors import Failed, Refused, UsageError
from ...local import presence
from ...values.quantities import pluralize
from . import access, image
from .engine import connect_if_running
from .hosts import LABEL, STATE, await_boot, execute, remove_network, start_all
from .machine import Say, quiet, raise_inotify_limit
from .model import Lab, LabNode, Shape, each
from .scripts import script

__all__ = ["Lab", "LabNode", "Shape", "down", "find", "list_labs", "up"]

DEFAULT_STATE = Path(".lab")


def up(
    name: str = "lab",
    shape: Shape | None = None,
    state: Path = DEFAULT_STATE,
    version: str = "3.6.18",
    say: Say = quiet,
) -> Lab:
    """Start a lab, or return the existing one of this name if it has the same shape.

    `state` is the folder for all labs' files: the lab's are in `state/name`.
    """
    shape = shape or Shape()
    _require_valid(name, shape)
    images = {system: image.ensure(system, say) for system in shape.systems}
    if existing := find(name, state):
        return _reuse(existing, shape, version, say)
    raise_inotify_limit(say)
    say(f"starting {pluralize(shape.nodes, f'{shape.os} node')} for lab {name}")
    folder = (state / name).absolute()
    access.make_key(folder)
    try:
        start_all(name, shape, folder, images)
        lab = _require_lab(name, state)
        _finish_setup(lab, version)
    except BaseException:
        with contextlib.suppress(Exception):
            down(name, state=state)
        raise
    say(f"lab {name} is up: {_summary(lab)}")
    return lab


def find(name: str, state: Path = DEFAULT_STATE) -> Lab | None:
    """Return the lab of this name whose files are in `state`, or None. Labs of the same name elsewhere are ignored."""
    place = (state / name).resolve()
    return next((lab for lab in list_labs() if lab.name == name and lab.state.resolve() == place), None)


def list_labs() -> list[Lab]:
    """List the labs of all folders, running or not. The list is empty if no container engine answers."""
    client = connect_if_running()
    if client is None:
        return []
    labs: dict[tuple[str, str], list[Container]] = {}
    for container in client.containers.list(all=True, ignore_removed=True, filters={"label": LABEL}):
        labs.setdefault((container.labels[LABEL], container.labels[STATE]), []).append(container)
    return [_lab_from_containers(name, containers) for (name, _), containers in sorted(labs.items())]


def belongs_to(state: Path, folder: Path) -> bool:
    """Whether a lab's label `state` names this resolved folder. A lab from a folder that we cannot see may be in use."""
    return state.resolve() == folder


def down(name: str, say: Say = quiet, *, state: Path = DEFAULT_STATE) -> bool:
    """Remove the lab of this name whose files are in `state`: containers, network, files. False if there was none."""
    client = connect_if_running()
    if client is None:
        return False
    folder = (state / name).resolve()
    label = f"{LABEL}={name}"
    containers = [
        container
        for container in client.containers.list(all=True, ignore_removed=True, filters={"label": label})
        if belongs_to(Path(container.labels[STATE]), folder)
    ]
    networks = [
        network
        for network in client.networks.list(filters={"label": label})
        if belongs_to(Path(network.attrs["Labels"][STATE]), folder)
    ]
    each(containers, _remove)
    unremoved = [network for network in networks if not remove_network(network)]
    if containers or networks:
        shutil.rmtree(folder, ignore_errors=True)
    if unremoved:
        say(f"the container engine keeps the empty network of lab {name} until the engine restarts")
    return bool(containers)


def _remove(container: Container) -> None:
    """Remove a container; another run may have removed it, or be doing so."""
    try:
        container.remove(force=True, v=True)
    except APIError as error:
        if error.status_code not in (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT):
            raise


# -- starting ------------------------------------------------------------------------------


def _require_valid(name: str, shape: Shape) -> None:
    if not re.fullmatch(r"[a-z0-9][a-z0-9-]{0,30}", name):
        raise UsageError(f"not a valid lab name: {name!r}", "use lower-case letters, digits and dashes")
    if not 1 <= shape.nodes <= 50:
        raise UsageError(f"a lab cannot have {shape.nodes} nodes", "use 1 to 50")
    for system in shape.systems:
        image.suite_of(system)  # raises for an unknown system


def _reuse(lab: Lab, shape: Shape, version: str, say: Say) -> Lab:
    existing_shape = (len(lab.nodes), lab.os, lab.jump is not None, sorted(lab.disks))
    if existing_shape != (shape.nodes, shape.os, shape.jump, sorted(shape.disks)):
        description = f"{len(lab.nodes)} {lab.os} nodes{' and a jump host' if lab.jump else ''}"
        raise Refused(
            f"lab {lab.name} already exists, with {description}",
            f"to delete it, run `lab.down --name {lab.name}`",
        )
    if not presence.is_file(lab.key):
        raise Refused(
            f"lab {lab.name} has lost its files ({lab.state})",
            f"to delete it, run `lab.down --name {lab.name}`",
        )
    each(lab.hosts, lambda node: node.handle().start())
    each(lab.hosts, await_boot)
    if not presence.is_file(lab.inventory):
        access.write_inventory(lab, version)
    say(f"lab {lab.name} already exists: {_summary(lab)}")
    if not presence.is_file(lab.password):
        say(
            f"lab {lab.name} is from an older etcdctl-remote: its admin password is public, and other machines may "
            f"be able to reach it. Create it again: `lab.down --name {lab.name}`, then `lab.up --name {lab.name}`"
        )
    return lab


def _summary(lab: Lab) -> str:
    nodes = ", ".join(f"{node.name} {node.address}" for node in lab.hosts)
    return (
        f"{nodes}; the sudo password of admin is in {lab.password}"
        if presence.is_file(lab.password)
        else nodes
    )


def _finish_setup(lab: Lab, version: str) -> None:
    keys = dict(zip(lab.hosts, each(lab.hosts, await_boot), strict=True))
    access.give_password(lab)
    each(lab.hosts, lambda node: execute(node, script("keep")))  # saves the fresh state for a reset
    access.write_known_hosts(lab, keys)
    access.write_inventory(lab, version)


# -- finding -------------------------------------------------------------------------------


def _require_lab(name: str, state: Path) -> Lab:
    lab = find(name, state)
    if lab is None:
        raise Failed(f"the container engine no longer has lab {name}")
    return lab


def _lab_from_containers(name: str, containers: Sequence[Container]) -> Lab:
    labels = containers[0].labels
    nodes = sorted(map(_node, containers), key=lambda node: (len(node.name), node.name))  # n2 before n10
    return Lab(
        name=name,
        state=Path(labels[STATE]),
        os=labels[f"{LABEL}.os"],
        nodes=tuple(node for node in nodes if node.role == "node"),
        jump=next((node for node in nodes if node.role == "jump"), None),
        disks=tuple(filter(None, labels[f"{LABEL}.disks"].split(","))),
    )


def _node(container: Container) -> LabNode:
    labels = container.labels
    name = labels[f"{LABEL}.node"]
    return LabNode(
        name=name,
        container=container.name or "",
        address=labels[f"{LABEL}.address"],
        address6=labels[f"{LABEL}.address6"] or None,
        role="jump" if name == "jump" else "node",
    )
