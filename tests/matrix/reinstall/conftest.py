"""The lab of the hand-made cluster."""

from tests.matrix.mistakes.conftest import cluster

__all__ = ["cluster"]
