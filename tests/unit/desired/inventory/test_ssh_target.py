"""`SshTarget` parses and prints `[USER@]HOST[:PORT]`, the form in which a flag names a host."""

import pytest

from etcdctl_remote.desired.inventory.ssh_target import SshTarget

TARGETS = {
    "cp1": SshTarget("cp1"),
    "10.0.0.1:2222": SshTarget("10.0.0.1", port=2222),
    "fd00::1:22": SshTarget("fd00::1:22"),  # without brackets, `:22` is part of the address
    "ops@fd00::1": SshTarget("fd00::1", "ops"),
    "ops@[fd00::1]:22": SshTarget("fd00::1", "ops", 22),
}


@pytest.mark.parametrize("text", TARGETS)
def test_a_target_is_printed_as_it_was_read(text):
    assert SshTarget.parse(text) == TARGETS[text]
    assert str(TARGETS[text]) == text


@pytest.mark.parametrize(
    "text", ["", "a:", "a:0", "a:65536", "a:ssh", ":22", "@a", "[fd00::1", "-oX:22", "ssh://a"]
)
def test_a_malformed_target_is_rejected(text):
    with pytest.raises(ValueError, match="expected"):
        SshTarget.parse(text)
