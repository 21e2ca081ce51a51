"""How long a member has to answer over a connection that is kept."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from etcdctl_remote.etcd_api import gateway


@pytest.mark.parametrize(("answers", "patience"), [(0.01, [2.8, 0.25]), (0.3, [2.8, 2.4]), (0.5, [2.8])])
def test_one_slow_handshake_does_not_inflate_the_timeout(
    monkeypatch: pytest.MonkeyPatch, answers: float, patience: list[float]
) -> None:
    """On a busy machine one handshake took 0.7 s. A member that then stalled for 2.5 s went unnoticed."""
    clock = [0.0]
    given: list[float] = []

    def takes(seconds: float, answer: Any = None) -> Any:
        clock[0] += seconds
        return answer

    answer = SimpleNamespace(status=200, read=lambda most: b"{}")
    stream = SimpleNamespace(handshake=lambda: takes(0.7), send=lambda data: None, begin=lambda: None)
    monkeypatch.setattr(gateway, "time", SimpleNamespace(monotonic=lambda: clock[0]))
    monkeypatch.setattr(gateway, "stream_over", lambda *given: stream)
    monkeypatch.setattr(gateway, "Incoming", lambda stream: stream)
    monkeypatch.setattr(gateway, "begin_response", lambda incoming: takes(answers, answer))
    tunnel: Any = SimpleNamespace(settimeout=given.append)
    made = gateway.Gateway(tunnel, Any, "10.0.0.1")  # type: ignore[arg-type]
    made.ask(gateway.STATUS, {})
    made.ask(gateway.STATUS, {})
    assert given == pytest.approx(patience)
