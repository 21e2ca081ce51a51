"""An operator's settings in the spelling of another release: up or down, or why that cannot be. Pure.

The inventory is spelled for its own `version`. Each release on the way to another knows a flag by
its old name, by its new one, or by a feature gate; what it knows under no name at all is refused
before anything stops.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from ... import errors
from ..inventory import yamltree
from ..inventory.encoding import decoded
from ..inventory.model import ClusterSpec, Version
from ..inventory.relations import relations
from . import settings
from .owned import OWNED
from .settings import GATES, Complaint, Flag, Value, flags, gates

ON = frozenset({"TxnModeWriteWithSharedBuffer"})
"""Gates that etcd itself has on; it has the others off."""


@dataclass(frozen=True)
class Spelled:
    """Settings in the spelling of one release."""

    settings: Mapping[str, Value]
    renamed: Mapping[str, str]
    """How a setting was written → what it has become: a flag, or `feature-gates: {Gate: …}`."""
    complaints: tuple[Complaint, ...] = ()


def spelled(written: Mapping[str, Value], version: Version) -> Spelled:
    """Spell settings as a release knows them; what it does not know, or would not take, is complained of."""
    found: dict[str, Value] = {}
    on: dict[str, str] = {}
    renamed: dict[str, str] = {}
    wrong: list[Complaint] = []
    for name, value in written.items():
        if name == GATES and not gates(version):
            for gate, state in settings.split_gates(value or "").items():
                old = next(_of_gate(gate, version), None)
                if old is None:
                    wrong.append(
                        Complaint(
                            GATES, f"etcd {version.line} has no feature gate `{gate}`, nor a flag for it"
                        )
                    )
                else:
                    found[old.name], renamed[f"{GATES}: {gate}"] = state, old.name
            continue
        flag = flags().get(name)
        new = _known(flag, version) if flag else None
        if flag is None or name in OWNED or flag.known_to(version):
            found[name] = value
        elif new:
            found[new], renamed[name] = value, new
        elif flag.gate and flag.gate in gates(version):
            on[flag.gate] = state_of(flag.gate, value)
            renamed[name] = f"{GATES}: {{{flag.gate}: {on[flag.gate]}}}"
        else:
            wrong.append(Complaint(name, _stuck(flag, version)))
    if on:
        found[GATES] = settings.split_gates(found.get(GATES) or "") | on
    wrong += [each for each in settings.check(found, version) if not each.warning]
    return Spelled(found, renamed, tuple(wrong))


def state_of(gate: str, value: Value) -> str:
    """Spell a flag's value as the state of its gate, which has no null: that is etcd's own default."""
    return settings.as_text(gate in ON if value is None else value)


def _known(flag: Flag, version: Version) -> str | None:
    """Name the later or earlier spelling that a release knows, if the value can stay as it is."""
    if flag.becomes and flag.name not in ("debug", "log-package-levels"):
        later = flags()[flag.becomes]
        if later.known_to(version):
            return later.name
    earlier = [other for other in flags().values() if other.becomes == flag.name and other.kind == flag.kind]
    return next((other.name for other in earlier if other.known_to(version)), None)


def _of_gate(gate: str, version: Version) -> Iterator[Flag]:
    return (flag for flag in flags().values() if flag.gate == gate and flag.known_to(version))


def _stuck(flag: Flag, version: Version) -> str:
    """Say that a release knows a setting under no name, and what to do."""
    instead = f": {flag.successor} instead" if flag.becomes else ": take the line out"
    return f"etcd {version} does not have `{flag.name}`{instead}"


@dataclass(frozen=True)
class Written:
    """The settings of an inventory file as its operator wrote them."""

    path: Path
    tree: yamltree.Tree
    common: Mapping[str, Value]
    nodes: Mapping[str, Mapping[str, Value]]

    def renamed(self, version: Version) -> dict[yamltree.Path, str]:
        """Name the keys that have to be written otherwise for a release: where → what."""
        found: dict[yamltree.Path, str] = {}
        for path, layer in self._layers():
            found |= {(*path, name): new for name, new in spelled(layer, version).renamed.items()}
        return found

    def line(self, path: yamltree.Path) -> int:
        """Say in which line a setting is written."""
        return self.tree.at(path, key=True)[0]

    def wrong(self, version: Version) -> Iterator[str]:
        """List what a release would not take, each with its line and column."""
        for path, layer in self._layers():
            for each in spelled(layer, version).complaints:
                line, column = self.tree.at((*path, each.flag), key=True)
                yield f"{self.path}:{line}:{column}: {each.text}"
        common = spelled(self.common, version).settings
        for name, own in self.nodes.items():
            mine = spelled(own, version).settings
            for each in relations(settings.resolve(version, common, mine)):
                place = ("nodes", name, "settings") if each.flag in mine else ("settings",)
                line, column = self.tree.at((*place, each.flag), key=True)
                yield f"{self.path}:{line}:{column}: etcd {version}: {each.text}"

    def at(self, cluster: ClusterSpec, version: Version) -> ClusterSpec:
        """Return the cluster as it would be with another release."""
        common = spelled(self.common, version).settings
        nodes = tuple(
            replace(
                node,
                settings=settings.resolve(
                    version, common, spelled(self.nodes.get(node.name, {}), version).settings
                ),
            )
            for node in cluster.nodes
        )
        return replace(cluster, version=version, nodes=nodes)

    def _layers(self) -> Iterator[tuple[yamltree.Path, Mapping[str, Value]]]:
        yield ("settings",), self.common
        for name, layer in self.nodes.items():
            yield ("nodes", name, "settings"), layer


def written(path: Path) -> Written:
    """Read the settings of an inventory that was loaded before."""
    return read(path, decoded(path.read_bytes())[0])


def read(path: Path, text: str) -> Written:
    """Read the settings in the text of an inventory."""
    tree = yamltree.parse(text)
    data = tree.data if isinstance(tree.data, Mapping) else {}
    nodes = {
        str(name): _map(node.get("settings")) if isinstance(node, Mapping) else {}
        for name, node in _map(data.get("nodes")).items()
    }
    return Written(path, tree, _map(data.get("settings")), nodes)


def refuse_wrong(found: Written, stops: tuple[Version, ...]) -> None:
    """Refuse with everything that any release on the way would not take."""
    lines = list(dict.fromkeys(line for version in stops for line in found.wrong(version)))
    if lines:
        way = " → ".join(map(str, stops))
        raise errors.UsageError(
            "\n".join(lines), f"mend those lines for the way over {way}; nothing was changed"
        )


def _map(value: object) -> Mapping[str, Value]:
    return value if isinstance(value, Mapping) else {}
