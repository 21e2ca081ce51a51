"""Pairs of an etcd version and a Debian release, which divide a test's kill points among them."""

from collections.abc import Sequence
from dataclasses import dataclass

from etcdctl_remote.features.lab.image import SUITES
from tests.lab.archives import BUILT_WITH_GO


@dataclass(frozen=True)
class Pair:
    """A version of etcd, a release of Debian, and their share of the points. All pairs together cover every point."""

    version: str
    os: str
    first: int
    every: int
    """This pair takes the point with the index `first`, and from there each `every`-th."""

    def part[Point](self, points: Sequence[Point]) -> Sequence[Point]:
        return points[self.first :: self.every]

    def __str__(self) -> str:
        return f"{self.version}-{self.os}"


PAIRS = tuple(
    Pair(version, os, first=(first + shift) % len(BUILT_WITH_GO), every=len(BUILT_WITH_GO))
    for first, version in enumerate(BUILT_WITH_GO)
    for shift, os in enumerate(SUITES)
)
"""Every point is tried on two versions of etcd, and each version gets two thirds of the points."""
