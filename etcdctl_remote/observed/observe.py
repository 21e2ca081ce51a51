"""Observe hosts: one round trip each, all at once, reading only.

`scripts/observe/host.sh` prints every fact in sections; `host/answer.py` turns them into a `HostState`.
Nothing in it needs more than coreutils, systemd and, where etcd is installed, etcdctl.
"""

import time
from dataclasses import dataclass, replace

from .. import scripts
from ..desired.inventory.model import ClusterSpec, NodeSpec
from ..errors import Failed
from ..remote.host import Command, Host
from ..values import untrusted
from .data.location import find_stray
from .diagnosis.overrides import find_overrides
from .diagnosis.start_sources import read_sources
from .diagnosis.unit_process import stray_process
from .host.answer import parse
from .state import HostState, clock

ETCDCTL_TIMEOUT = 1.0
"""Seconds for one etcdctl call. A local read takes milliseconds. A hung call must not make the observation too old for
a gate, even on a busy host. So it gets half of the age that a gate accepts (`MAX_ANSWER_AGE` in `state.py`)."""
END = "\n@@end\n"
"""The last line of a whole answer."""


@dataclass(frozen=True)
class Question:
    """What to ask one host. `paths` are the files and directories whose state it reports."""

    node: NodeSpec
    paths: tuple[str, ...]
    etcdctl: bool = True
    """Whether to query the member with `etcdctl` on the host. Asking through `member/answers.py` is cheaper."""


def command(cluster: ClusterSpec, question: Question, *, packed: bool = False) -> Command:
    endpoint = cluster.endpoint(question.node.address or "127.0.0.1")
    mode = ("yes" if question.etcdctl else "no") + (",gzip" if packed else "")  # run etcdctl? compress?
    values = (*cluster.paths.arguments, mode, cluster.user, endpoint, f"{ETCDCTL_TIMEOUT:g}s")
    return Command(
        scripts.load("observe/host"), (*values, *question.paths), about="observe", writes=False, timeout=30
    )


def observe(cluster: ClusterSpec, question: Question, host: Host) -> HostState:
    """Ask one host for everything we need to know; raises Failed if the output is incomplete."""
    sent_at = time.time()
    result = host.run(command(cluster, question, packed=True))  # the files' texts compress well
    text = untrusted.unpack_text(result.stdout)
    if not text.endswith(END):
        raise Failed(
            f"{question.node.name}: observe: the output ended early, after {len(result.stdout)} bytes",
            "run the task again; if it fails again, check that `sh -c true` works on that host",
        )
    output = text + "\n" + result.stderr.decode("utf-8", "replace")
    observed = replace(
        parse(question.node.name, output), asked_at=(sent_at + time.time()) / 2, read_at=clock()
    )
    observed = replace(observed, stray=find_stray(cluster.paths, observed))
    sources = read_sources(scripts.sections(output).get("sources", []))
    return replace(
        observed, overrides=(*stray_process(observed), *find_overrides(cluster, observed, sources))
    )


def same_activity(observed: HostState, host: Host) -> bool:
    """Whether etcd's process, a shutdown and the package manager are unchanged since `observed`. Cheaper than `observe`."""

    def activity(state: HostState) -> tuple[object, ...]:
        return state.unit.active, state.unit.pid, state.unit.job, state.halting, state.packaging

    unit = observed.old_unit or "etcd.service"
    ask = Command(scripts.load("observe/activity"), (unit,), about="observe", writes=False, timeout=30)
    return activity(parse(observed.node, host.run(ask).text)) == activity(observed)
