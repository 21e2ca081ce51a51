"""`status` must name the mistakes that are made on purpose in a cluster that was installed by hand.

A seed draws numbered cases from all mistakes. A case is a hit if `status` explains it, and the seed passes by the score of
all its cases. Run it with `make matrix PART=mistakes SEED="7 8"`. With `CASES="3 17"`, only these cases of a seed run.

A seed is one test, because its cases share a lab and a score.
"""

import os
import sys

import pytest

from tests.matrix.mistakes import cases, scores, trials
from tests.reporting import SUMMARY_LINE

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(2 * 3600)]

SEEDS = [int(seed) for seed in os.environ.get("SEED", "").split()] or [1]
NUMBERS = [int(number) for number in os.environ.get("CASES", "").split()]


@pytest.fixture
def transcript(tmp_path, capfd):
    """Yield a function that appends to the transcript. The file's path is shown at once, also from a pytest worker."""
    path = tmp_path / "transcript.txt"
    path.touch()
    with capfd.disabled():
        print(f"\ntranscript: {path}", file=sys.stderr, flush=True)
    with path.open("a", encoding="utf-8") as file:
        yield lambda text: print(text, file=file, flush=True)


@pytest.mark.parametrize("seed", SEEDS, ids="seed-{}".format)
def test_status_names_the_mistakes(transcript, cluster, seed, record_property):
    by_number = {case.number: case for case in cases.draw_cases(seed)}
    outcomes = []
    # Without CASES, all cases run.
    for number in NUMBERS or by_number:
        outcomes.append(trials.run(cluster, by_number[number]))
        transcript(scores.details(outcomes[-1]))
    summary = "\n".join([scores.score(outcomes), *map(scores.line, outcomes)])
    misses = [scores.details(outcome) for outcome in outcomes if not outcome.verdict.hit]
    transcript(summary)
    record_property(SUMMARY_LINE, "\n".join([summary, "", *misses]))
    if not scores.passes([outcome.verdict for outcome in outcomes]):
        pytest.fail(scores.score(outcomes), pytrace=False)
