"""Skip the waits for a cluster to settle, because a simulated cluster does not change meanwhile."""

from etcdctl_remote.engine.rollout import stability


class SimulatedTime:
    """A clock that moves only during a sleep, by `step` seconds."""

    def __init__(self, step):
        self.step = step
        self.now = 0.0

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now += self.step


def skip_settling(monkeypatch):
    """End every wait after one more observation."""
    monkeypatch.setattr(stability, "time", SimulatedTime(step=1000))


def settle_without_sleeping(monkeypatch):
    """Give every wait as many observations as it has on real hosts."""
    monkeypatch.setattr(stability, "time", SimulatedTime(step=stability.INTERVAL))
