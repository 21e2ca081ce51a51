"""gRPC with a member that stops or is slow, simulated with HTTP/2 frames and a fake clock.

A member has 10 s to answer. A whole call may take 15 s, and one more second for every 8000 bytes that it transfers.
"""

import struct

import hpack
import pytest
from hyperframe import frame

from etcdctl_remote.etcd.api import grpc, protobuf, stream
from etcdctl_remote.etcd.api.gateway import Closing
from etcdctl_remote.observed.data.keys import to_base64

RANGE = "/v3/kv/range"
PING = frame.PingFrame().serialize()
# What a member sends when it begins to stop: a GOAWAY that still allows all open streams, and a ping.
STOPPING = frame.GoAwayFrame(last_stream_id=2**31 - 1).serialize() + PING


class FakeTunnel:
    """A tunnel with a fake clock. Receiving each piece takes `seconds`."""

    def __init__(self, pieces, seconds):
        self.pieces = iter(pieces)
        self.seconds = seconds
        self.now = 0

    def monotonic(self):
        return self.now

    def settimeout(self, seconds):
        self.timeout = seconds

    def send(self, data):
        pass

    def recv(self, size):
        self.now += self.seconds
        if self.seconds > self.timeout:
            raise TimeoutError
        return next(self.pieces, b"")


@pytest.fixture
def member(monkeypatch):
    """Return a function that connects to a member which sends these pieces of bytes, each after `seconds`."""

    def connect(pieces, seconds=0, **options):
        tunnel = FakeTunnel(pieces, seconds)
        for module in (grpc, stream):
            monkeypatch.setattr(module, "time", tunnel)
        return grpc.Grpc(tunnel, None, "etcd", 10, **options)  # no TLS; the member has 10 s to answer

    return connect


def split_bytes(data, size):
    return [data[at : at + size] for at in range(0, len(data), size)]


def answer(value):
    """Return the frames of an answer to a range request: one key (field 2) with this value (field 5)."""
    encode = hpack.Encoder().encode
    body = protobuf.message({2: protobuf.message({5: value})})
    # All frames are on stream 1, and have at most 16384 bytes. gRPC puts a flag (0: not compressed) and the length before
    # the message.
    frames = [
        frame.HeadersFrame(1, encode({":status": "200"}), flags=["END_HEADERS"]),
        *(
            frame.DataFrame(1, each)
            for each in split_bytes(struct.pack(">BI", 0, len(body)) + body, size=16384)
        ),
        frame.HeadersFrame(1, encode({"grpc-status": "0"}), flags=["END_HEADERS", "END_STREAM"]),
    ]
    return b"".join(each.serialize() for each in frames)


def value_from(etcd, key=b"a"):
    """Ask for a key, and return its value in base64."""
    return etcd.ask(RANGE, {"key": to_base64(key)})["kvs"][0]["value"]


# `size` is the length of the pieces in which the bytes arrive.
@pytest.mark.parametrize("size", [1, 20, 1000])
def test_an_answer_before_a_goaway_counts_and_the_next_request_learns_of_the_stop(member, size):
    etcd = member(split_bytes(answer(b"x") + STOPPING, size))
    assert value_from(etcd) == to_base64(b"x")
    with pytest.raises(Closing):
        value_from(etcd)


def test_an_invalid_frame_is_not_taken_for_a_stop(member):
    with pytest.raises(ConnectionError, match="not a valid gRPC response"):
        value_from(member([frame.ContinuationFrame(1).serialize()]))


def test_a_large_answer_may_take_minutes(member):
    value = bytes(1_500_000)
    assert value_from(member(split_bytes(answer(value), size=10_000), seconds=1)) == to_base64(value)


def test_a_member_may_be_silent_only_while_a_large_request_travels(member):
    # The key of 60,000 bytes adds 7.5 s to the member's 10 s, so an answer after 16 s is in time.
    assert value_from(member([answer(b"x")], seconds=16), key=bytes(60_000)) == to_base64(b"x")
    with pytest.raises(TimeoutError):
        value_from(member([answer(b"x")], seconds=16))


@pytest.mark.parametrize(
    "pieces",
    [
        pytest.param(split_bytes(answer(bytes(100_000)), size=1000), id="data"),
        pytest.param([PING] * 20, id="pings"),
    ],
)
def test_a_trickle_times_out(member, pieces):
    """Something arrives every second, but too little to earn more time."""
    with pytest.raises(TimeoutError, match="not finished after 15 s"):
        value_from(member(pieces, seconds=1))


def test_an_answer_beyond_the_limit_is_refused(member):
    with pytest.raises(ConnectionError, match="larger than 1 MiB"):
        value_from(member(split_bytes(answer(bytes(1 << 20)), size=65536), limit=1 << 20))
