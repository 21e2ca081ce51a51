"""Make folders and passphrases cheap for all unit tests."""

import tempfile
from collections.abc import Iterator
from pathlib import Path

import pyrage
import pytest

from .pki import age


@pytest.fixture
def tmp_path(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Give the folder a random name. To number it, pytest would list the thousands of folders of earlier tests."""
    return Path(tempfile.mkdtemp(dir=tmp_path_factory.getbasetemp()))


@pytest.fixture(autouse=True, scope="module")
def cheap_passphrases() -> Iterator[None]:
    """Encrypt with a low scrypt cost. The file states its cost, so the real code can still decrypt it."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(pyrage.passphrase, "encrypt", age.encrypt)
        yield
