"""Run the program, and record what it sends to one host.

`python -m tests.cluster.count_round_trips FILE HOST TASK …` writes JSON: the `about` of each command that is no
observation, and the number of observations. Neither may depend on the speed of the hosts. So no observation expires here,
and one that is repeated after a pause counts once.
"""

import json
import math
import sys
from collections import Counter
from pathlib import Path

from etcdctl_remote.engine.rollout import stability
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.plan import execute
from etcdctl_remote.program import main
from etcdctl_remote.remote.ssh_host import SshHost

commands: list[str] = []
calls: Counter[str] = Counter()


def spy_on(owner, name, record) -> None:
    """Wrap a function, so that `record` gets the result and the arguments of every call."""
    real = getattr(owner, name)

    def wrapper(*args, **options):
        result = real(*args, **options)
        record(result, *args)
        return result

    setattr(owner, name, wrapper)


def count(node: str) -> None:
    """Record every call that costs a round trip to `node`."""

    def command(_, host, sent, *rest) -> None:
        if host.name == node and sent.about != "observe":
            commands.append(sent.about)

    execute.MAX_ANSWER_AGE = execute.JUST_NOW = math.inf
    spy_on(SshHost, "run", command)
    spy_on(SshHost, "hold", command)
    spy_on(Session, "observe", lambda *_: calls.update(observed=1))
    spy_on(execute.Executor, "_pause", lambda *_: calls.update(repeated=1))
    spy_on(stability, "_why_unstable", lambda why, *_: calls.update(repeated=int(bool(why))))


if __name__ == "__main__":
    _, result, target, *words = sys.argv
    count(target)
    sys.argv = ["etcdctl-remote", *words]
    try:
        main()
    finally:
        counts = {"commands": commands, "observations": calls["observed"] - calls["repeated"]}
        Path(result).write_text(json.dumps(counts), "utf-8")
