"""Nothing on a host points to an edit of the unit's template, so the advice on a failing unit does."""

from dataclasses import replace

import pytest

from etcdctl_remote.desired.host import render, unit_template
from etcdctl_remote.engine.preflight.unit import _failure_finding
from etcdctl_remote.errors import CommandFailed
from etcdctl_remote.features.status.evidence.causes import cause_in
from etcdctl_remote.features.status.evidence.excerpt import Excerpt
from etcdctl_remote.remote import units

from .members import CONFIG, member


@pytest.mark.parametrize("is_edited", [True, False])
def test_the_template_is_named_only_if_it_is_edited_and_the_unit_is_ours(monkeypatch, is_edited):
    monkeypatch.setattr(unit_template, "is_edited", lambda: is_edited)
    rejected = _failure_finding("n1", CommandFailed("n1", "verify the unit", units.BAD_UNIT, "bad line"))
    ours = member("n1", log=Excerpt(could_not_run=True))
    attached = replace(ours, observed=replace(ours.observed, installed=replace(CONFIG, connect=print)))
    names_it = [render.UNIT in str(each.fix) for each in (rejected, cause_in(ours), cause_in(attached))]
    assert names_it == [is_edited, is_edited, False]
