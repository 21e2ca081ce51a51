"""No decision depends on a text that a person reads, so any message can be reworded.

`find_uses` searches source code for places that compare, search or cut such a text: a title, a hint, an error's message.
It takes the sources by module name. The *planted* uses below show that it finds each form.
"""

import pytest

from tests.unit.prose import find_uses
from tests.unit.syntax import package_sources

# By module and function: what it does with a text.
ALLOWED = {
    (
        "errors.py",
        "message_without_host",
    ): "leaves out the host's name where the host is named beside the message",
    ("errors.py", "_hints"): "folds hints that differ only in an `ssh` or `mkdir` command for their host",
    ("values/finding.py", "states"): "leaves out a clue that the description has already",
    ("features/status/views/findings.py", "_lines"): "lists only the nodes that the heading does not name",
    ("console/run/stage_numbers.py", "_name"): "finds a running stage in the shown plan, to number it",
}
"""These places only affect the display: a reworded text is shown in full, or without its number."""


def test_no_text_is_compared_searched_or_cut() -> None:
    """If this fails, give the stage a kind, the error a class, or the record a field, and have the code ask for that."""
    uses = find_uses(package_sources())
    assert [
        f"{use.module}:{use.line}: {use.code}" for use in uses if (use.module, use.function) not in ALLOWED
    ] == []
    assert {(use.module, use.function) for use in uses} == ALLOWED.keys(), "an exception is no longer needed"


@pytest.mark.parametrize(
    "planted",
    [
        'stage.title.startswith("Switch")',
        'stage.title == f"Stop {name}"',
        "stage.title == stopping_of(name)",
        'plan.title in ("deploy", "restart")',
        '"again" in problem.hint',
        'fault.fix == "`rotate-certs`"',
        'finding.problem.startswith("its disk")',
        'any("quota" in detail for detail in finding.details)',
        'finding.description.partition(". ")',
        'merged(causes).sentence.split("; ")',
        '"replace-node" in str(finding)',
        '"replace-node" in str(finding.fix)',
        '"timed out" in message_without_host(host, problem)',
        '"sudo" not in error.message.lower()',
        'error.message.replace("; nothing was changed", "")',
        'str(step).endswith("from the member list")',
        're.match("remove (.*)", str(entry.get("step")))',
        'PATTERN.search(entry["title"])',
        'any("expired on" in line for line in generation.unsaved_changes)',
        '"it is down" in plan.notes',
        '[line.partition(" ")[0] for line in status.advice]',
        '(gates.name_unhealthy(now, name) or "").removeprefix(name)',
        "[seen[4:] for name, seen in now.unreachable.items()]",
        'def head(error):\n    said = error.message\n    first = said\n    return first.split(":")',
        'try: run()\nexcept Failed as error: "compacted" in str(error)',
        'code_of(host.endpoint_error) == "no-leader"',
        '"other-version" in map(code_of, refusal.hosts.values())',
        "def is_split(error):\n    code = code_of(error)\n    return code in SPLITS",
        'match code_of(error):\n    case "behind": pass',
        'match stage.title:\n    case "Stop": pass',
        'CLOSED = "it closed the connection"\ndef dial(): return CLOSED\ndef judge(served): served.error == CLOSED',
    ],
)
def test_a_planted_use_is_found(planted: str) -> None:
    # The module `errors` makes `Failed` one of our own errors.
    assert len(find_uses({"errors": "class Failed(Problem): pass", "planted": planted})) == 1


@pytest.mark.parametrize(
    "harmless",
    [
        '"required revision has been compacted" in error.stderr',
        'try: run()\nexcept OSError as error: "banner" in str(error)',
        'result.text.split("\\n")',
        "stage.kind is StageKind.SWITCH_CERTIFICATES",
        'problem.hint == ""',
        'finding.code == "data-lost"',
        '{"error_code": code_of(error)}',
        'finding.fix.has_task("recover")',
        "name in now.unreachable",
        "risk.value not in plan.notes",
        "plan.notes[1:]",
    ],
)
def test_comparing_facts_or_output_of_other_programs_is_allowed(harmless: str) -> None:
    """etcd, systemd and ssh often report a fact only as text."""
    assert find_uses({"harmless": harmless}) == []
