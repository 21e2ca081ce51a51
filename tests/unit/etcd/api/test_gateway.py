"""The timeout for a member's answer on a reused connection.

The `Gateway` derives it from how fast the member has been. The test replaces the clock and the network.
"""

from types import SimpleNamespace
from typing import Any

import pytest

from etcdctl_remote.etcd.api import gateway


@pytest.mark.parametrize(
    # `expected` has the timeouts that are set on the tunnel: 4 × 0.7 s after the handshake, and then any lower one.
    ("answer_seconds", "expected"),
    [
        (0.01, [2.8, 0.25]),  # the minimum
        (0.3, [2.8, 2.4]),  # 4 × 2 × 0.3 s
        (0.5, [2.8]),  # 2 × 0.5 s is more than 0.7 s, so the timeout stays
    ],
)
def test_one_slow_handshake_does_not_inflate_the_timeout(
    monkeypatch: pytest.MonkeyPatch, answer_seconds: float, expected: list[float]
) -> None:
    """On a busy machine one handshake took 0.7 s. A member that then stalled for 2.5 s went unnoticed.

    The timeout is four times the handshake, and at least 0.25 s. Twice an answer's time replaces the handshake's time
    if that is less.
    """
    clock = [0.0]
    timeouts: list[float] = []

    def takes(seconds: float, answer: Any = None) -> Any:
        """Advance the fake clock, and return `answer`."""
        clock[0] += seconds
        return answer

    # The handshake takes 0.7 s, and each answer `answer_seconds`.
    answer = SimpleNamespace(status=200), b"{}"
    stream = SimpleNamespace(handshake=lambda: takes(0.7), send=lambda data: None, begin=lambda: None)
    monkeypatch.setattr(gateway, "time", SimpleNamespace(monotonic=lambda: clock[0]))
    monkeypatch.setattr(gateway, "stream_over", lambda *args: stream)
    monkeypatch.setattr(gateway, "read_response", lambda *_: takes(answer_seconds, answer))
    tunnel: Any = SimpleNamespace(settimeout=timeouts.append)
    client = gateway.Gateway(tunnel, Any, "10.0.0.1")  # type: ignore[arg-type]

    client.ask(gateway.STATUS, {})
    client.ask(gateway.STATUS, {})

    assert timeouts == pytest.approx(expected)
