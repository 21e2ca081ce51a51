"""One installation of Patroni for all tests of this part."""

import pytest

from tests.cluster import postgres


@pytest.fixture(scope="session")
def programs():
    with postgres.folder() as folder:
        yield folder / "environment" / "bin"
