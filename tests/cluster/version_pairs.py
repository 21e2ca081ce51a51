"""Each etcd on each Debian; of many points each pair tries its part."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TypeVar

from etcdctl_remote.lab.image import SUITES
from etcdctl_remote.lab.releases import BUILT_WITH_GO

Point = TypeVar("Point")


@dataclass(frozen=True)
class Pair:
    """A release of etcd and one of Debian, and which of many points are tried there: together they try all."""

    version: str
    os: str
    first: int
    every: int

    def part(self, points: Sequence[Point]) -> Sequence[Point]:
        return points[self.first :: self.every]

    def __str__(self) -> str:
        return f"{self.version}-{self.os}"


PAIRS = tuple(
    Pair(version, os, (first + shift) % len(BUILT_WITH_GO), len(BUILT_WITH_GO))
    for first, version in enumerate(BUILT_WITH_GO)
    for shift, os in enumerate(SUITES)
)
"""So every point is tried on two releases, and every release has two parts of three."""
