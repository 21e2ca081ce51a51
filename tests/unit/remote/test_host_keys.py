"""Reading known_hosts: pure rules; the refusals are tested against a real sshd."""

import base64
from pathlib import Path

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from etcdctl_remote.errors import HostKeyRefused
from etcdctl_remote.remote.host_keys import (
    OfferedKey,
    covers,
    fingerprint,
    is_complete_key,
    matches,
    parse,
    read,
    verify,
)
from etcdctl_remote.remote.ssh_config import Route, Server

BLOB = b"\0\0\0\x0bssh-ed25519\0\0\0\x04abcd"  # the key's type and the key, each after its length
KEY = base64.b64encode(BLOB).decode()
FILE = Path("/known_hosts")


@pytest.mark.parametrize(
    ("pattern", "name", "expected"),
    [
        ("[10.0.0.1]:2222", "[10.0.0.1]:2222", True),
        ("[10.0.0.1]:2222", "1:2222", False),
        ("10.0.0.*", "10.0.0.9", True),
        ("10.0.0.?", "10.0.0.10", False),
        ("n.1", "nx1", False),
    ],
)
def test_only_star_and_question_mark_are_wildcards(pattern: str, name: str, expected: bool) -> None:
    assert matches(pattern, name) is expected


def test_line_is_parsed_into_names_key_and_revoked_flag() -> None:
    key = parse(f"a,b ssh-ed25519 {KEY} a comment", FILE, number=7)
    assert key is not None
    assert key.blob == BLOB
    assert key.line == 7
    assert key.revoked is False
    assert covers(key, "b")
    assert not covers(key, "c")
    revoked = parse(f"@revoked * ssh-ed25519 {KEY}", FILE, number=8)
    assert revoked is not None
    assert revoked.revoked


@given(st.binary(max_size=60))
@example(KEY.encode())
def test_arbitrary_line_gives_a_complete_key_or_none(noise: bytes) -> None:
    for prefix in ("", "host ssh-ed25519 ", "@revoked "):
        key = parse(prefix + noise.decode("utf-8", "replace"), FILE, number=1)
        assert key is None or is_complete_key(key.kind, key.blob)


@given(st.integers(min_value=0, max_value=len(BLOB) - 1))
def test_truncated_key_is_no_key(size: int) -> None:
    assert not is_complete_key("ssh-ed25519", BLOB[:size])


def test_kind_must_match_the_key() -> None:
    assert parse(f"a ssh-rsa {KEY}", FILE, number=1) is None


def test_missing_file_gives_no_keys(tmp_path: Path) -> None:
    assert list(read(tmp_path / "none")) == []


def test_fingerprint_has_the_openssh_format() -> None:
    assert fingerprint(b"") == "SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU"


def test_read_only_run_records_new_keys_only_in_memory(tmp_path: Path) -> None:
    file = tmp_path / "known_hosts"
    plain = Server("10.0.0.1", 22, "root", known_hosts=(file,), accept_new=True)
    # What a read-only run does: new keys go into this list instead of the file.
    server = Route(plain).with_keys_in_memory([]).target
    verify(server, OfferedKey("ssh-ed25519", BLOB), "n1")  # a new key is accepted
    verify(server, OfferedKey("ssh-ed25519", BLOB), "n1")  # now it is known
    assert not file.exists()
    with pytest.raises(HostKeyRefused, match="has changed"):
        verify(server, OfferedKey("ssh-ed25519", BLOB[:-1] + b"x"), "n1")
