"""What real hosts answered to the script that observes them."""

from pathlib import Path

from etcdctl_remote.observed.host.answer import parse
from etcdctl_remote.observed.state import HostState

DATA = Path(__file__).parent / "recorded"
ANSWERS = {path.stem: path.read_text("utf-8") for path in sorted(DATA.glob("*.txt"))}


def recorded_host(name: str) -> HostState:
    """Parse a recorded answer."""
    return parse("n1", ANSWERS[name])
