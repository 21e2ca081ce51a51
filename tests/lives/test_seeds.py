"""Take a cluster through a random series of tasks and mishaps, and compare it with a model after each.

`make lives SEED="1 2" STEPS=30`, or `make lives REPLAY='…'`: see README.md in this folder.
"""

import os

import pytest

from tests.lives.run import live
from tests.lives.script import Script, script_for_seed

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled, pytest.mark.timeout(4 * 3600)]


# A script is the series of steps. REPLAY gives one as text, as a failure prints it; otherwise each seed draws one.
# With neither variable there is no script, and the test is skipped.
def scripts():
    if replay := os.environ.get("REPLAY"):
        return [pytest.param(Script.parse(replay), id="replay")]
    length = int(os.environ.get("STEPS", "30"))
    return [
        pytest.param(script_for_seed(int(seed), length), id=f"seed-{seed}")
        for seed in os.environ.get("SEED", "").split()
    ]


@pytest.mark.parametrize("script", scripts())
def test_the_model_holds_after_every_step(request, script):
    live(request, script)
