"""Read the running etcd on each host that is to be adopted. A host without a usable one is listed as unfit."""

from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass

from ...engine.installation.discovery.root_password import root_login, wrong_password
from ...engine.rollout.stability import look_again
from ...errors import Refused, gather, mark_unchanged, message_without_host
from ...pki.keyring import Passphrase
from ...remote.fleet import Fleet
from ...remote.host import Host
from ...values.codes import Coded
from ...values.secret import Login
from .running_etcd import RunningEtcd, read_running_etcd

RunningMembers = Mapping[str, RunningEtcd]
"""The running members by node, or by SSH host while there is no inventory."""


@dataclass(frozen=True)
class HostSurvey:
    running: RunningMembers
    unfit: Mapping[str, str]
    """For each host that is not in `running`, why it has no etcd that could be examined."""


def survey(
    fleet: Fleet, names: Collection[str], password: Passphrase, tell: Callable[[str], None]
) -> HostSurvey:
    """Look at these hosts. If etcd's auth is on, get root's `password`, and look again with it."""
    surveyed = _survey(fleet, names, root=None, tell=tell)
    if not any(etcd.auth_is_on for etcd in surveyed.running.values()):
        return surveyed
    surveyed = _survey(fleet, names, root_login(password), tell)
    if any(etcd.member.denied for etcd in surveyed.running.values()):
        raise wrong_password(password)
    return surveyed


def _survey(
    fleet: Fleet, names: Collection[str], root: Login | None, tell: Callable[[str], None]
) -> HostSurvey:
    def ask(host: Host) -> RunningEtcd:
        def reason_to_wait(etcd: RunningEtcd) -> str:
            return f"etcd runs on {host.name}, but does not serve yet" if etcd.member.health.stalled else ""

        return look_again(lambda: read_running_etcd(host, root), reason_to_wait, tell)

    answers = fleet.spread({name: fleet.hosts[name] for name in names}, ask)
    failures = {name: answer for name, answer in answers.items() if isinstance(answer, Exception)}
    unfit = {
        name: message_without_host(name, error)
        for name, error in failures.items()
        if isinstance(error, Refused)
    }
    if failures.keys() - unfit.keys():  # an error other than a refusal, such as a lost connection
        raise mark_unchanged(gather(failures, "adopt"))
    running = {name: answer for name in names if isinstance(answer := answers[name], RunningEtcd)}
    return HostSurvey(running, unfit)


@contextmanager
def refuse_unadoptable(hint: str = "") -> Iterator[None]:
    """Turn a ValueError, by which our checks say that a setup cannot be adopted, into a refusal."""
    try:
        yield
    except ValueError as error:
        raise Refused.unchanged(Coded("not-adoptable", str(error)), hint) from None
