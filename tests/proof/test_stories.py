import pytest

from tests.lives.run import live

from .stories import STORIES, script_of

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled, pytest.mark.timeout(3600)]


@pytest.mark.parametrize("name", STORIES)
def test_the_model_holds_after_every_step(request, name):
    live(request, script_of(name))
