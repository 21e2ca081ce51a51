"""The journeys' clusters have hosts of both Debian versions, whose systemd, sshd and tools differ."""

import pytest

from tests.lab.fixture_types import MIXED


@pytest.fixture
def lab_os():
    return MIXED
