"""Make encryption with a passphrase cheap for all unit tests. It would take a second each time."""

import pyrage
import pytest

from .pki import age


@pytest.fixture(autouse=True)
def cheap_passphrases(monkeypatch: pytest.MonkeyPatch) -> None:
    """Encrypt with a low scrypt cost. The file states its cost, so the real code can still decrypt it."""
    monkeypatch.setattr(pyrage.passphrase, "encrypt", age.encrypt)
