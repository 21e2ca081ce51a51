"""The score of a seed, and how it is shown."""

from .screens import HEIGHT, height
from .verdicts import Kind


def passes(verdicts):
    """Whether at least nine of ten cases are hits, and no miss is a silent "healthy" or a wrong cause."""
    misses = [verdict.kind for verdict in verdicts if not verdict.hit]
    grave_misses = {Kind.SILENT_HEALTHY, Kind.WRONG_CAUSE} & set(misses)
    return 10 * len(misses) <= len(verdicts) and not grave_misses


def score(outcomes):
    kinds = [outcome.verdict.kind for outcome in outcomes]
    hits = sum(outcome.verdict.hit for outcome in outcomes)
    broken = sum(outcome.truth.broken for outcome in outcomes)
    tall = sum(height(outcome.screen) > HEIGHT for outcome in outcomes)
    slowest = max(outcomes, key=lambda outcome: outcome.status_seconds)
    return (
        f"{hits} of {len(outcomes)}; silent healthy: {kinds.count(Kind.SILENT_HEALTHY)}; "
        f"wrong cause: {kinds.count(Kind.WRONG_CAUSE)}; wrong fix: {kinds.count(Kind.WRONG_FIX)}; "
        f"broken by the mistake: {broken}; "
        f"screens of more than {HEIGHT} lines: {tall}; "
        f"slowest status: {slowest.status_seconds:.1f} s (case {slowest.case.number})"
    )


def line(outcome):
    verdict = f"{'ok  ' if outcome.verdict.hit else 'MISS'} {outcome.verdict.kind:<15}"
    seconds = f"status {outcome.status_seconds:4.1f} s of {outcome.seconds:2.0f} s"
    return f"{verdict} {outcome.truth.kind:<7} {seconds}  {outcome.case}"


def details(outcome):
    reasons = [f"why: {reason}" for reason in dict.fromkeys(outcome.verdict.reasons)]
    return "\n".join(
        [
            line(outcome),
            *reasons,
            f"oracle: {outcome.truth}",
            f"product: {outcome.answer}",
            outcome.screen,
            "",
        ]
    )
