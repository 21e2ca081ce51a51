"""A thread may be preempted between building a message and sending it, and its channel may close in that time.

OpenSSH ends the whole connection for such a message. If a new channel has got the number, it gives the message to that.
"""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import paramiko
import pytest

from etcdctl_remote.remote.host import Command
from tests.waiting import PATIENCE, until

MESSAGES = {
    "input": lambda channel: channel.sendall(b"late"),
    "end of input": lambda channel: channel.shutdown_write(),
}


@pytest.fixture(params=MESSAGES)
def message_held_back(request, host, monkeypatch, tmp_path):
    """Return a context in which the server's channel 0 has closed. A message for it is sent when the context ends."""
    link = host.link
    link.spares.give_up()
    send = link.transport._send_user_message
    built = threading.Event()
    resumed = threading.Event()

    def send_late(message):
        if threading.current_thread().name.startswith("preempted"):
            built.set()
            resumed.wait(PATIENCE)
        send(message)

    @contextmanager
    def hold_back():
        channel = open_channel_zero(link, f"until [ -e {tmp_path}/end ]; do sleep 0.05; done")
        monkeypatch.setattr(link.transport, "_send_user_message", send_late)
        with ThreadPoolExecutor(thread_name_prefix="preempted") as pool:
            sending = pool.submit(MESSAGES[request.param], channel)
            assert built.wait(PATIENCE)
            (tmp_path / "end").touch()
            until(lambda: channel.closed)
            yield
            resumed.set()
            sending.result()

    return hold_back


def open_channel_zero(link, command):
    """Start a command on the server's channel 0, as soon as that number is free."""
    end = time.monotonic() + PATIENCE
    while (channel := link.transport.open_session()).remote_chanid != 0:
        assert time.monotonic() < end
        channel.close()
    channel.exec_command(command)
    return channel


def test_late_message_keeps_the_connection_open_while_another_channel_opens(host, message_held_back):
    """paramiko gives a channel the number 0 until the server has answered."""
    unanswered = paramiko.Channel(1000)
    unanswered._set_transport(host.link.transport)
    with message_held_back():
        host.link.transport._channels.put(unanswered.chanid, unanswered)
    assert host.run(Command("echo on", root=False, writes=False)).text == "on\n"


def test_late_message_does_not_reach_the_next_channel_with_its_number(host, message_held_back):
    with message_held_back():
        successor = open_channel_zero(host.link, "cat")
    successor.settimeout(PATIENCE)
    successor.sendall(b"its own")
    successor.shutdown_write()
    assert successor.makefile().read() == b"its own"
