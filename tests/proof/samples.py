"""The proof's samples. They depend only on the version number, so each release covers other combinations."""

from hashlib import sha256

from etcdctl_remote import __version__


def shuffled(items, purpose, version=__version__):
    """Order items by their text. Each has a rank of its own, so a new item leaves the order of the others as it is."""
    return sorted(items, key=lambda item: sha256(f"{version} {purpose} {item}".encode()).digest())


def one_of(items, purpose, version=__version__):
    return shuffled(items, purpose, version)[0]
