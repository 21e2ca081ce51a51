"""The flags of `rotate-certs`: which can be combined, and that all mistakes are reported together.

The task renews the certificates that `Due` describes, replaces the CAs (`--ca`), or goes back (`--back`).
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from invoke.context import Context
from invoke.exceptions import Exit

from etcdctl_remote.engine.session.consent import Consent
from etcdctl_remote.features.certificates.replace_ca import CaRequest
from etcdctl_remote.pki.generation import Due
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.pki.rotation import BOTH
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.node import StartEtcd
from etcdctl_remote.tasks.certificates import rotate_certs
from tests import exit_codes
from tests.simulation.fake_hosts import fake_session

Capture = pytest.CaptureFixture[str]


class Recorder:
    """Stands in for the three operations behind the task. It records their arguments, and returns a fixed plan."""

    def __init__(self) -> None:
        self.plan = Plan("rotate the certificates of demo")
        self.due: Due | None = None
        self.ca_request: CaRequest | None = None
        self.went_back = False
        self.journaled: object = None
        self.confirm = ""
        self.sessions_opened = 0

    def rotate(self, session: object, consent: Consent, due: Due) -> Plan:
        self.due = due
        self.confirm = consent.confirm
        return self.plan

    def roll_back(self, session: object, consent: Consent) -> Plan:
        self.went_back = True
        self.confirm = consent.confirm
        return self.plan

    def replace_ca(self, session: object, consent: object, task: CaRequest) -> Plan:
        self.ca_request = task
        return self.plan


@pytest.fixture
def recorder(monkeypatch: pytest.MonkeyPatch) -> Recorder:
    recorder = Recorder()

    @contextmanager
    def open_session(*_: object, **options: object) -> Iterator[Any]:
        recorder.sessions_opened += 1
        recorder.journaled = options.get("arguments")
        yield fake_session()

    monkeypatch.setattr("etcdctl_remote.tasks.runner.open_session.open_session", open_session)
    monkeypatch.setattr("etcdctl_remote.features.certificates.rotate.rotate", recorder.rotate)
    monkeypatch.setattr("etcdctl_remote.features.certificates.roll_back.roll_back", recorder.roll_back)
    monkeypatch.setattr("etcdctl_remote.features.certificates.replace_ca.replace_ca", recorder.replace_ca)
    return recorder


RunTask = Callable[..., None]
INVENTORY = 'cluster: demo\nversion: "3.6.14"\nnodes: {n1: 192.0.2.1, n2: 192.0.2.2}\n'


@pytest.fixture
def run_task(tmp_path: Path) -> RunTask:
    path = tmp_path / "inventory.yaml"
    path.write_text(INVENTORY)

    def run(**flags: object) -> None:
        rotate_certs(Context(), inventory=str(path), **flags)

    return run


@pytest.mark.parametrize(
    ("flags", "due"),
    [
        ({}, Due(within=None)),  # None: a leaf is due in the last third of its lifetime
        ({"within": "30d"}, Due(within=timedelta(days=30))),
        ({"within": "2w", "force": True}, Due(within=timedelta(weeks=2), force=True)),
        ({"only": "peer"}, Due(within=None, kinds=(Kind.PEER,))),
        ({"only": "client, server"}, Due(within=None, kinds=(Kind.SERVER, Kind.CLIENT))),
        ({"node": ["n1", "n2"]}, Due(within=None, only=["n1", "n2"])),
        ({"if_needed": True}, Due(within=None)),
    ],
)
def test_renewal_flags_select_the_due_certificates(
    recorder: Recorder, run_task: RunTask, flags: dict[str, object], due: Due
) -> None:
    run_task(**flags)
    assert recorder.due == due
    assert recorder.ca_request is None


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        ({"ca": True}, CaRequest(BOTH, pause="")),  # the client CA and the peer CA
        ({"ca_only": "peer"}, CaRequest({"peer"}, pause="")),
        ({"ca": True, "ca_only": "client"}, CaRequest({"client"}, pause="")),
        ({"ca": True, "pause_before_leaves": True}, CaRequest(BOTH, pause="before-leaves")),
        ({"ca": True, "pause_before_drop": True}, CaRequest(BOTH, pause="before-drop")),
    ],
)
def test_ca_flags_select_the_ca_replacement(
    recorder: Recorder, run_task: RunTask, flags: dict[str, object], expected: CaRequest
) -> None:
    run_task(**flags)
    assert recorder.ca_request == expected
    assert recorder.due is None


def test_back_and_confirm_flags_are_passed_on(recorder: Recorder, run_task: RunTask) -> None:
    run_task(back=True, confirm="demo")
    assert (recorder.went_back, recorder.due) == (True, None)
    assert recorder.confirm == "demo"
    assert isinstance(recorder.journaled, dict)
    assert recorder.journaled["back"] is True


@pytest.mark.parametrize(
    ("flags", "messages"),
    [
        ({"within": "30"}, ["--within '30' is not a duration", "30d (days)"]),
        ({"within": ""}, ["--within '' is not a duration"]),
        ({"within": "soon"}, ["--within 'soon'"]),
        ({"only": "leaf"}, ["--only leaf", "choose from server, peer, client"]),
        ({"only": "peer,ca,leaf"}, ["--only ca, leaf"]),
        ({"only": "leaf", "within": "x"}, ["--only leaf", "--within 'x'"]),
        ({"ca_only": "server"}, ["--ca-only server", "client or peer"]),
        (
            {"ca": True, "pause_before_leaves": True, "pause_before_drop": True},
            ["--pause-before-leaves cannot be used with"],
        ),
        (
            {"ca_only": "x", "pause_before_leaves": True, "pause_before_drop": True},
            ["--ca-only x", "--pause-before-leaves cannot be used with"],
        ),
        ({"ca": True, "force": True}, ["--force cannot be used with --ca"]),
        ({"ca_only": "peer", "node": ["n1"]}, ["--node cannot be used with --ca"]),
        (
            {"pause_before_drop": True, "only": "peer", "within": "3d", "if_needed": True},
            ["--only --within --if-needed cannot be used with --pause-before-drop"],
        ),
        ({"back": True, "ca": True}, ["--back cannot be used with --ca"]),
        ({"back": True, "force": True, "node": ["n1"]}, ["--back cannot be used with --node --force"]),
        ({"back": True, "if_needed": True}, ["--back cannot be used with --if-needed"]),
        ({"node": ["n1", "n9"]}, ["--node n9: no such node in the inventory", "choose from: n1, n2"]),
        ({"node": ["n1,n2"]}, ["--node n1,n2: no such node in the inventory", "repeat --node NAME"]),
        ({"node": ["n9"], "within": "x"}, ["--node n9", "--within 'x'"]),
    ],
)
def test_wrong_flags_are_wrong_usage(
    recorder: Recorder, run_task: RunTask, capsys: Capture, flags: dict[str, object], messages: list[str]
) -> None:
    with pytest.raises(Exit) as caught:
        run_task(**flags)
    assert caught.value.code == exit_codes.USAGE
    stderr = " ".join(capsys.readouterr().err.split())
    for words in messages:
        assert words in stderr
    assert recorder.sessions_opened == 0


def test_conflicting_and_invalid_flags_are_reported_together(
    recorder: Recorder, run_task: RunTask, capsys: Capture
) -> None:
    with pytest.raises(Exit) as caught:
        run_task(within="x", only="leaf", back=True, ca=True, ca_only="server")
    assert caught.value.code == exit_codes.USAGE
    stderr = " ".join(capsys.readouterr().err.split())
    for words in (
        "--within 'x'",
        "--only leaf",
        "--ca-only server",
        "cannot be used with --ca",
        "--back cannot be used with --only",
    ):
        assert words in stderr
    assert recorder.sessions_opened == 0


def test_if_needed_prints_nothing_when_nothing_is_due(
    recorder: Recorder, run_task: RunTask, capsys: Capture
) -> None:
    run_task(if_needed=True)
    assert capsys.readouterr() == ("", "")
    run_task()
    assert "nothing to do" in capsys.readouterr().out


def test_if_needed_exits_1_when_a_node_was_left_out(
    recorder: Recorder, run_task: RunTask, capsys: Capture
) -> None:
    recorder.plan = Plan(
        "rotate the certificates of demo", notes=("n2 is left out",), left_out=("n2",), incomplete=True
    )
    with pytest.raises(Exit) as caught:
        run_task(if_needed=True)
    assert caught.value.code == exit_codes.FAILED
    assert "n2 is left out" in capsys.readouterr().err


def test_if_needed_reports_a_renewal(recorder: Recorder, run_task: RunTask, capsys: Capture) -> None:
    recorder.plan = Plan("rotate the certificates of demo", (Stage("x", (StartEtcd("n1"),)),))
    run_task(if_needed=True, yes=True)
    assert "rotate the certificates of demo: done" in capsys.readouterr().out


def test_if_needed_prints_json_even_when_nothing_is_due(
    recorder: Recorder, run_task: RunTask, capsys: Capture
) -> None:
    run_task(if_needed=True, output="json")
    assert capsys.readouterr().out.startswith("{")


@pytest.mark.parametrize("flags", [{}, {"ca": True}])
def test_no_inventory_is_wrong_usage(
    recorder: Recorder, tmp_path: Path, flags: dict[str, object], capsys: Capture
) -> None:
    with pytest.raises(Exit) as caught:
        rotate_certs(Context(), inventory=str(tmp_path / "none.yaml"), **flags)
    assert caught.value.code == exit_codes.USAGE
    assert "no such file" in capsys.readouterr().err
    assert recorder.sessions_opened == 0


def test_fresh_reaches_the_replacement_and_needs_ca(
    recorder: Recorder, run_task: RunTask, capsys: Capture
) -> None:
    with pytest.raises(Exit):
        run_task(fresh=True)
    assert "--fresh needs --ca" in capsys.readouterr().err
    run_task(ca=True, fresh=True)
    assert recorder.ca_request == CaRequest(BOTH, fresh=True)
