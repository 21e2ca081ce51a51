"""Bring some keys back, from a backup or from the cluster's own history. No member stops, and no key is deleted.

Dangers, and what is done about them:

- A client may write a key after the plan was made. Each write is a transaction that then fails.
- Keys that were deleted on purpose could come back. Unless a source is named, only the last deletion is undone.
- The operator may mean another deletion. Such a guess is a danger.
- A newer value is lost if it is replaced. That needs `overwrite`, and a confirmation with the cluster's name.
- A key with a lease, such as a lock, would come back without it and never expire. It is left out.
- An old key of Patroni's, such as a request for a switchover, could change PostgreSQL's primary. It is left out.
- A member's history may be damaged. Every member that serves must have the same keys at that revision.
- The keys could fill the database, and etcd would reject all writes. That is refused.
- Kubernetes' controllers act on each object at once. The folder `kubernetes/` has the order of the writes, what the
  plan leaves out or warns of, and the *second look*, which checks later that the objects are still there.
"""

import time
from collections.abc import Callable, Collection, Iterator
from dataclasses import replace

from ...desired.inventory.model import ClusterSpec
from ...engine.confirmation import confirm_and_execute
from ...engine.rollout.observe_members import observe_members
from ...engine.session.cache import work_folder
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session, require_addresses
from ...errors import Failed, Refused, UsageError
from ...observed.clients import patroni
from ...observed.clients.patroni import Scopes
from ...observed.data.keys import Keys, Selection
from ...observed.data.quota import advise_raising, running_quota
from ...observed.state import ClusterState
from ...plan.step import Note, Plan
from ...plan.steps.keys import WriteKeys, WriteResults
from ...values.codes import Coded
from ...values.dangers import circumstances
from ...values.quantities import size
from ..backups.fetch import FetchedBackup
from ..patroni.patroni import read_scopes
from .backup_checks import refuse_other_cluster
from .key_backups import KeyBackups
from .key_plan import KeyPlanner, keys_written_by
from .key_source import (
    FormerKeys,
    KeyReader,
    KeyRequest,
    bytes_needed,
    describe_wanted,
    digests,
    has_same_value,
    list_keys,
    parts_of,
)
from .kubernetes.naming import Naming
from .kubernetes.places import NamespaceKeys
from .kubernetes.second_look import WAIT, SecondLook
from .kubernetes.source_checks import (
    ObjectOrigin,
    check_same_cluster,
    describe_missing_namespace,
    find_origin,
)
from .source_advice import advise_other_sources
from .source_choice import SourceChoice, choose_sources, take_source

_CHOOSES_ITSELF = Note.fact(
    "without `--from` and `--revision`, the task looks for the last deletion of these keys"
)


def restore_keys(
    session: Session,
    consent: Consent,
    request: KeyRequest,
    sleep: Callable[[float], None] = time.sleep,
    *,
    named: bool = True,
) -> Plan:
    """Create the wanted keys that are missing; with `overwrite`, also put back those that differ.

    A backup is `named` unless the operator asked for `latest`.
    """
    cluster = require_addresses(session.cluster)
    if isinstance(request.source, FetchedBackup):
        refuse_other_cluster(cluster, request.source)
    state = observe_members(session)
    member = KeyReader(session, state.leader if state.leader in state.serving else min(state.serving))
    with work_folder() as folder:
        backups = KeyBackups(request, member, state, folder)
        choice = take_source(backups, named=named) if request.source else choose_sources(backups)
    former = choice.former
    for each, its_keys in choice.sources:
        if isinstance(each.source, int):
            _refuse_disputed(session, each.source, its_keys, set(state.serving) - {member.node})
    results = WriteResults()
    step_template = WriteKeys(member.node, verb="", batches=(), connect=member.connect, results=results)
    plan = _plan(choice, member, state, step_template)
    to_write = keys_written_by(plan)
    naming = Naming(request.wanted.name) if isinstance(request.wanted, NamespaceKeys) else Naming()
    excused: list[str] = []  # a note on the objects that Kubernetes has replaced or removed, as is normal

    def write_and_verify(session: ConfirmedSession) -> None:
        session.execute(plan)
        unwritten = _unwritten(to_write, former, member)
        second_look = SecondLook(session, member.objects, step_template, results, naming, sleep)
        verdict = second_look.judge(to_write, former.objects)
        _raise_failures(unwritten, verdict if isinstance(verdict, Failed) else None)
        if isinstance(verdict, str):
            excused.append(verdict)

    if plan:
        _refuse_without_room(cluster, state, bytes_needed(to_write.values()))
        confirm_and_execute(session, consent, plan, state, write_and_verify)
    elif plan.objection and not all(map(consent.accepts, circumstances(plan.dangers))):
        raise plan.objection  # the choice has nothing to write, so only a rival can be meant
    return replace(plan.with_notes(excused), caveat="".join(excused))


def _plan(choice: SourceChoice, member: KeyReader, state: ClusterState, step: WriteKeys) -> Plan:
    request = choice.request
    former = choice.former
    warnings = Plan("")
    for each, its_keys in choice.sources:
        origin = find_origin(each, its_keys, member.objects)
        warnings = warnings.then(check_same_cluster(each, origin))
        if origin is not ObjectOrigin.THIS_CLUSTER:
            request = replace(request, may_be_foreign=True)
    request = replace(request, resumes=_was_interrupted(member.session, request.wanted))
    is_chosen = bool(request.reasons)
    absent = Plan("") if is_chosen else _require_keys(request, former, member, state)
    patroni_keys = _patroni_keys(member.session, request, former)
    present = digests(member.read(former.selection))
    planner = KeyPlanner(request, former.entries, former.objects, present, step, member.objects, patroni_keys)
    plan = planner.plan().then(absent).then(choice.doubts)
    if plan:
        return plan.then(warnings)
    may_lack_keys = isinstance(request.wanted, Selection) and not is_chosen
    return plan.with_notes([_CHOOSES_ITSELF]) if may_lack_keys else plan


def _was_interrupted(session: Session, wanted: Selection | NamespaceKeys) -> bool:
    """Read the hosts' logs again: this run has taken its own unfinished work out of `session.records`."""
    unfinished = session.records.with_unfinished().unfinished
    names = [name for work in unfinished for name in work.ending.values("namespace")]
    return isinstance(wanted, NamespaceKeys) and wanted.name in map(str.encode, names)


def _require_keys(request: KeyRequest, former: FormerKeys, member: KeyReader, state: ClusterState) -> Plan:
    """Fail if the source has none of the keys. If it lacks a prefix or a key, return a plan that fails in the end."""
    absent = request.wanted
    if isinstance(absent, NamespaceKeys):
        lack = describe_missing_namespace(request.origin, absent, former)
    else:
        absent = absent.without_any_of(former.entries)
        lack = f"{request.origin} has nothing for {describe_wanted(absent)}" if absent.ranges else ""
    if not lack:
        return Plan("")
    member.session.ui.tell(lack)  # the search may be long
    with work_folder() as folder:
        backups = KeyBackups(replace(request, wanted=absent), member, state, folder)
        advice = advise_other_sources(backups, former)
    if isinstance(absent, Selection) and former.entries:
        names = tuple(map(describe_wanted, parts_of(absent)))
        return Plan("", notes=(f"{lack}; {advice}",), left_out=names, incomplete=True)
    raise UsageError.unchanged(lack, advice)


def describe_success(wanted: Selection | NamespaceKeys, plan: Plan) -> str:
    """Return what the task's last line says after the title of the plan that has run."""
    what = "keys" if isinstance(wanted, Selection) else "objects"
    exceptions = [f"not all {what} could be restored"] if plan.left_out else []
    exceptions += [f"{plan.caveat}, as the warnings say"] if plan.caveat else []
    opening = ". ".join((*exceptions, "The others")) if exceptions else ""
    if isinstance(wanted, Selection):
        return f"{opening or 'the keys in the plan'} are back"
    return (
        f"{opening or 'they'} are back, and were still there {WAIT:g} s later. The contents of volumes are not in a "
        "backup of etcd"
    )


def _refuse_disputed(
    session: Session, revision: int, former: FormerKeys, other_nodes: Collection[str]
) -> None:
    """Refuse keys from one member's history unless the other members have the same."""
    expected = digests(former.entries.values())
    for node in sorted(other_nodes):
        if digests(KeyReader(session, node).read(former.selection, revision)) != expected:
            message = f"the members disagree about these keys at revision {revision}"
            raise Refused.unchanged(Coded("data-differs", message), "run `compare`, which names the repair")


def _patroni_keys(session: Session, request: KeyRequest, former: FormerKeys) -> set[bytes]:
    if isinstance(request.wanted, NamespaceKeys):
        return set()
    present_scopes = read_scopes(session) if any(map(patroni.prefix_of, former.entries)) else {}
    return set(risky_patroni_keys(former.entries, present_scopes))


def risky_patroni_keys(former: Keys, present_scopes: Scopes) -> Iterator[bytes]:
    """List the keys that could change a primary. A running Patroni rewrites all its keys except `config`."""
    for prefix in {*patroni.scopes(former.values()), *present_scopes}:
        yield from (prefix + patroni.FAILOVER, prefix + patroni.SYNC)
    running = [scope for scope in present_scopes.values() if scope.members]
    for scope in running:
        yield from (scope.prefix + name for name in patroni.NAMES if name != patroni.CONFIG)
        if scope.config and (old_config_key := former.get(scope.prefix + patroni.CONFIG)):
            old_config = patroni.document(old_config_key.value)
            if any(old_config.get(name) != scope.config.get(name) for name in ("pause", "standby_cluster")):
                yield old_config_key.key


def _refuse_without_room(cluster: ClusterSpec, state: ClusterState, new_bytes: int) -> None:
    """Refuse during an alarm, and if the keys may raise one. A value may take twice its size in etcd's pages."""
    for name, endpoint in state.endpoints.items():
        if endpoint.alarms:
            raise Refused.unchanged("an alarm is active, so etcd rejects writes", "run `alarms.resolve`")
        quota = running_quota(cluster.node(name), state.hosts[name])
        if quota and max(endpoint.db_size, endpoint.db_in_use + 2 * new_bytes) >= quota:
            message = f"{size(new_bytes)} more may fill the database of {name}, whose quota is {size(quota)}"
            raise Refused.unchanged(message, f"see `usage`, or {advise_raising(state.hosts[name])}")


def _unwritten(written: Keys, former: FormerKeys, member: KeyReader) -> list[bytes]:
    """List the keys that lack the written value. Objects are judged by the second look: controllers change them."""
    plain = [entry for key, entry in written.items() if key not in former.objects]
    present = digests(member.read(former.selection)) if plain else {}
    return [entry.key for entry in plain if not has_same_value(present, entry)]


def _raise_failures(unwritten: Collection[bytes], lost_objects: Failed | None) -> None:
    failures = [lost_objects] if lost_objects else []
    if unwritten:
        message = f"the other keys are restored, but not these: {list_keys(unwritten)}"
        hint = (
            "a client has changed them since the plan, or they exceed `max-request-bytes`; run the task again for a "
            "new plan"
        )
        failures.insert(0, Failed(message, hint))
    if failures:
        message = "; ".join(error.message for error in failures)
        raise Failed(message, "; ".join(error.hint for error in failures))
