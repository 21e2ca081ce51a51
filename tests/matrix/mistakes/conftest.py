"""The lab of the hand-made cluster."""

import pytest

from tests.matrix.mistakes.hand_made import hand_made


@pytest.fixture
def cluster(lab_factory, release):
    with hand_made(lab_factory(nodes=4), release) as cluster:
        yield cluster
