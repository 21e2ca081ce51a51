"""The behaviour of a channel towards the threads that wait on it."""

import os
from typing import Any

import paramiko
import pytest

from etcdctl_remote.remote.exchange import hang_up


def test_data_arriving_while_a_channel_closes_raises_no_error(monkeypatch: pytest.MonkeyPatch) -> None:
    """paramiko's thread writes to the pipe that we waited on. If the pipe were closed by then, the connection would end."""
    channel = paramiko.Channel(1)
    channel.fileno()  # creates the pipe by which paramiko signals new data
    pipe: Any = channel._pipe  # type: ignore[attr-defined]

    def close() -> None:
        """Close the pipe, and let data arrive when only its reading end is closed."""
        os.close(pipe._rfd)
        channel.in_buffer.feed(b"late")
        os.close(pipe._wfd)

    monkeypatch.setattr(pipe, "close", close)
    hang_up(channel)
    assert channel.in_buffer.empty() == b"late"  # `empty` takes all data out of the buffer
