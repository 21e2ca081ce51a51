"""A connection gets new keys after each 512 MiB, which large snapshots reach."""

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.remote.host import Command

pytestmark = pytest.mark.contract


def test_commands_end_during_a_key_exchange(host):
    """paramiko also makes new keys after `REKEY_PACKETS` packets. A tiny value causes exchanges without large transfers."""
    transport = host.link.transport
    first_exchange = transport.H  # the hash of the last key exchange
    command = Command(scripts.load("transfer/probe_down"), ("100",), root=False)  # prints 100 zeros
    for packets in range(4, 16):  # so that an exchange begins at each stage of a command
        transport.packetizer.REKEY_PACKETS = packets
        assert host.run(command).text == "\0" * 100
    assert host.link.alive
    assert first_exchange != transport.H
