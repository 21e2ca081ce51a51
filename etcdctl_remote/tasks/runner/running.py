"""How a task runs an operation: the question, the progress, the journal and the closing line.

The *canary* is the test writes and reads that measure what applications see during a change. A plan is false if it has
no steps. Heavy modules are imported inside the functions, so that `--help` stays fast.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import wraps
from inspect import Parameter, Signature, signature
from typing import TYPE_CHECKING, Any

from invoke.context import Context
from invoke.exceptions import Exit

from ...engine.session.task_policy import StoreUse, TaskPolicy, read_policy
from ...engine.session.user_interface import UserInterface
from .deferred import Deferred
from .flags import ShortFlagTask, choose_inventory, command
from .last_lines import remember_unfinished
from .printed_commands import commands

if TYPE_CHECKING:
    from ...console.terminal.output import Output
    from ...engine.session.consent import Consent
    from ...engine.session.session import Session
    from ...plan.canary import CanaryReport
    from ...plan.events import Event, Listener
    from ...plan.step import Note, Plan

    Operation = Callable[[Session, Consent], Plan]


@dataclass(frozen=True)
class ChangeFlags:
    """The flags that every task which changes something has."""

    inventory: str
    output: str
    yes: bool
    dry_run: bool
    confirm: str = ""
    """The cluster's name, for plans that are too risky for `yes`."""
    allow: Sequence[str] = ()
    """The codes of the dangers from circumstances that a script accepts."""
    canary: bool = True
    """Whether to measure what applications see while a plan disturbs members."""
    diff: bool = False

    @property
    def for_journal(self) -> dict[str, object]:
        """The flags to record in the journal. Of `confirm`, only whether it was given."""
        allowed = {"allow": list(self.allow)} if self.allow else {}
        return {"yes": self.yes, "dry_run": self.dry_run, "confirm": bool(self.confirm), **allowed}


FLAGS = {
    "inventory": "",
    "output": "text",
    "confirm": "",
    "allow": [],
    "yes": False,
    "dry_run": False,
    "no_canary": False,
    "diff": False,
}
"""The flags of every task that may disturb a member, with their defaults."""


def changing(body: Callable[..., None]) -> ShortFlagTask:
    """Make a function a task with `FLAGS` added to its own flags. It receives them as `flags`."""

    @wraps(body)
    def pass_flags(context: Context, **arguments: Any) -> None:
        values: dict[str, Any] = {name: arguments.pop(name, default) for name, default in FLAGS.items()}
        canary = not values.pop("no_canary")
        body(context, ChangeFlags(**values, canary=canary), **arguments)

    shared_flags = [  # Invoke derives a task's flags from its signature, so they are added there
        Parameter(name, Parameter.KEYWORD_ONLY, default=default) for name, default in FLAGS.items()
    ]
    own_flags = [parameter for name, parameter in signature(body).parameters.items() if name != "flags"]
    pass_flags.__dict__["__signature__"] = Signature([*own_flags, *shared_flags])
    return command(pass_flags)


def changing_without_question(body: Callable[..., None]) -> ShortFlagTask:
    """Make a function a task that changes something without asking. It accepts --yes, which scripts pass."""

    @wraps(body)
    def ignore_yes(context: Context, **arguments: Any) -> None:
        arguments.pop("yes", None)
        body(context, **arguments)

    yes = Parameter("yes", Parameter.KEYWORD_ONLY, default=False)
    ignore_yes.__dict__["__signature__"] = Signature([*signature(body).parameters.values(), yes])
    ignore_yes.__dict__["help"] = {
        **vars(body).get("help", {}),
        "yes": "has no effect: this task needs no confirmation",
    }
    return command(ignore_yes)


@Deferred
def _run_with_parts() -> Callable[[Session, Consent, TaskPolicy, Operation], Plan]:
    from .parts import run_with_parts  # parts: clients, backup schedule and Patroni

    return run_with_parts


def screen(output: str) -> Output:
    """Return the output for the chosen format."""
    from ...console.terminal.output import Output

    return Output("json" if output == "json" else "text", commands=commands())


def look[T](
    task: str,
    operation: Callable[[Session], T],
    inventory: str,
    output: str,
    store: StoreUse = StoreUse.OPTIONAL,
) -> T:
    """Run an operation that changes nothing. Unreachable hosts are skipped."""
    from .open_session import open_session

    ui = user_interface(screen(output))
    policy = read_policy(task, store=store)
    with open_session(choose_inventory(inventory), policy, ui=ui, needs=[operation]) as session:
        return operation(session)


def run_and_report(
    policy: TaskPolicy,
    operation: Operation,
    flags: ChangeFlags,
    on_success: str | Callable[[Plan], str],
    *,
    journal_flags: Mapping[str, object] | None = None,
    quiet: bool = False,
) -> None:
    """Run an operation that changes something: show its plan, ask, show the progress, and keep the journal.

    `on_success` ends the closing line; a function gets the plan that has run. `journal_flags` are the task's own flags,
    as the journal records them. With `quiet`, print nothing if there is nothing to do (for cron).
    """
    from ...console.run.progress import progress
    from ...console.run.stage_numbers import StageNumbers
    from ...plan.events import broadcast
    from .open_session import open_session

    out = screen(flags.output)
    path = choose_inventory(flags.inventory)
    shown_notes: set[str] = set()
    with progress(out) as listen, canary_listener(out) as canary:
        numbers = StageNumbers(listen)
        ui = replace(user_interface(out, broadcast(numbers, canary)), canary=flags.canary)
        if quiet:
            ui = replace(ui, tell=lambda line: None, unfinished=None)
        if flags.dry_run:
            policy = replace(policy, mode="read", dry_run=True)
            ui = replace(ui, skipped_checks=[])
        arguments = {**flags.for_journal, **(journal_flags or {})}
        with open_session(
            path, policy, ui=ui, arguments=arguments, needs=[operation, _run_with_parts]
        ) as session:
            # Each of these is called with every plan that is shown.
            followers = [numbers.follow, lambda plan: shown_notes.update(plan.note_texts)]
            consent = _consent_for(session, out, flags, followers)
            plan = _run_with_parts(session, consent, policy, operation)
            if _has_failed(plan, canary.report) and session.journal:
                session.journal.exit = 1
    for part in ui.work_left:  # work that the session had to leave out, such as updating the shared store
        plan = plan.then(part)
    nothing_to_do = not plan and not plan.incomplete
    if quiet and nothing_to_do and flags.output != "json":
        return
    if flags.dry_run:
        show_dry_run(out, plan, flags, ui.skipped_checks or ())
    else:
        outcome = on_success if isinstance(on_success, str) else on_success(plan)
        finish(out, plan, outcome, canary.report, canary.stopped, shown_notes=shown_notes)


def _consent_for(
    session: Session, out: Output, flags: ChangeFlags, followers: Collection[Callable[[Plan], None]]
) -> Consent:
    from .allow import parse_allowed

    if session.journal:
        followers = [*followers, session.journal.plan]
    return replace(
        consent_on(out, yes=flags.yes, dry_run=flags.dry_run, followers=followers, diffs=flags.diff),
        cluster=session.cluster.name,
        inventory=session.cluster.source,
        confirm=flags.confirm,
        allowed=parse_allowed(flags.allow),
        refuse_edited_inventory=session.guards.refuse_edited_inventory,
    )


class CanaryListener:
    """Collects the canary's report, and the hosts on which an outage is expected."""

    report: CanaryReport | None = None

    def __init__(self) -> None:
        self.stopped: set[str] = set()
        """The hosts whose etcd some step stopped or restarted."""

    def __call__(self, event: Event) -> None:
        from ...plan.events import StepStarted, Watched

        if isinstance(event, Watched):
            self.report = self.report.then(event.report) if self.report else event.report
        if isinstance(event, StepStarted) and event.stops:
            self.stopped.add(event.host)


@contextmanager
def canary_listener(out: Output) -> Iterator[CanaryListener]:
    """Listen while a task runs. If the task fails, show the canary's report so far before the error."""
    listener = CanaryListener()
    try:
        yield listener
    except BaseException:
        if listener.report:
            from ...console.run.canary import summary

            out.note(summary(listener.report, listener.stopped))
        raise


def finish(
    out: Output,
    plan: Plan,
    on_success: str,
    report: CanaryReport | None = None,
    stopped: Collection[str] = (),
    *,
    shown_notes: Collection[str] = (),
) -> None:
    """Show the result and the canary's report. Exit 1 if the plan was incomplete or the canary saw harm.

    The `shown_notes` are not repeated: they describe the cluster before the run.
    """
    from ...console.run import canary
    from ...console.run.plans import document

    if plan.left_out or not plan:
        tell_notes(out, (note for note in plan.notes if str(note) not in shown_notes))
    outcome = on_success if plan else "nothing to do"
    if plan.left_out:  # nodes that the plan had to skip
        outcome = f"{on_success if plan else 'nothing was started'}; left out: {' '.join(plan.left_out)}"
    text = f"{plan.title}: {outcome}"
    fields = document(plan)
    if report:
        text += f"\n{canary.summary(report, stopped)}"
        fields |= canary.document(report)
    out.result(text, fields)
    if _has_failed(plan, report):
        raise Exit(code=1)


def _has_failed(plan: Plan, report: CanaryReport | None) -> bool:
    return bool(plan.incomplete or (report and report.lost_writes))


def exit_if_undone(ui: UserInterface) -> None:
    """For a task without a plan: if its session had to leave work out, warn of it and exit with 1."""
    for part in ui.work_left:
        for note in part.note_texts:
            ui.warn(note)
    if ui.work_left:
        raise Exit(code=1)


def tell_notes(out: Output, notes: Iterable[str | Note]) -> None:
    """Show each note as a warning, unless it only states a fact."""
    from ...plan.step import Note

    for note in notes:
        if isinstance(note, Note) and note.kind == "fact":
            out.note(note.text)
        else:
            out.warn(str(note))


def user_interface(out: Output, listen: Listener | None = None) -> UserInterface:
    """Connect an operation to the screen. It can ask for a password only if there is a terminal."""
    from ...console.terminal.ask import TerminalAsker

    asker = TerminalAsker(out)
    password = asker.password if asker.present else None
    return UserInterface(
        tell=out.note,
        warn=out.warn,
        password=password,
        listen=listen or (lambda event: None),
        unfinished=remember_unfinished,
    )


def consent_on(
    out: Output,
    *,
    yes: bool,
    dry_run: bool,
    followers: Collection[Callable[[Plan], None]] = (),
    diffs: bool = False,
) -> Consent:
    """Return the `Consent` that shows a plan and asks. `followers`, such as the journal, also get declined plans."""
    from ...console.run.plans import PlanView
    from ...console.terminal.ask import TerminalAsker
    from ...engine.session.consent import Consent

    def show(plan: Plan) -> None:
        if out.release_terminal:  # end a live display, or its last line would come between plan and question
            out.release_terminal()
        out.inform(PlanView(plan, diffs))
        for follow in followers:
            follow(plan)

    return Consent(show, TerminalAsker(out), yes=yes, dry_run=dry_run)


def show_dry_run(out: Output, plan: Plan, flags: ChangeFlags, skipped_checks: Iterable[str] = ()) -> None:
    """Show the plan of a dry run. A pipe gets the diffs too, unless a stage is outlined (shown by its title only)."""
    is_outlined = any(stage.outlined for stage in plan.stages)
    is_pipe = not out.width
    diffs = flags.diff or (is_pipe and not is_outlined)
    skipped = list(dict.fromkeys(skipped_checks))
    plan = plan.with_notes(f"only the real run checks {check}" for check in skipped)
    show_plan(out, plan, diffs=diffs, confirmed=bool(flags.confirm), fields={"skipped_checks": skipped})


def show_plan(
    out: Output,
    plan: Plan,
    *,
    diffs: bool = True,
    confirmed: bool = False,
    fields: Mapping[str, object] | None = None,
) -> None:
    """Show a plan as the result. Exit 1 if the plan would leave a member out or unhealthy."""
    from ...console.run.plans import PlanView, document

    out.result(
        PlanView(plan, diffs, explains_confirm=not confirmed, lists_codes=True),
        {**document(plan), **(fields or {})},
    )
    if plan.incomplete:
        raise Exit(code=1)
