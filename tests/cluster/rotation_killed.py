"""Kill a rotation after any step. The next run must continue it, and clients must not notice."""

from collections import Counter
from pathlib import Path

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.features.lab.model import Lab
from etcdctl_remote.pki.generation import State
from etcdctl_remote.pki.store import Store

from . import clients, drive
from .killing import KILLED, PROGRAM_KILLED_AT, last_run
from .rotation_checks import (
    assert_no_request_repeated,
    assert_no_write_lost,
    assert_only_new_ca_trusted,
    served_serials,
)
from .version_pairs import Pair

POINTS = ((0, "before"), (0, "0.01"), (0, "after"), (1, "after"), (2, "after"))
"""The kill points of a rotation of the leaves, which has one step for each node: the step's number, and when."""
STEPS = 2 * 3 * 4 + 3
"""The steps of a CA replacement. Each node has three steps and a restart in each of two phases, and one in the third."""


def run_and_kill(lab: Lab, number: int, when: str, *words: str) -> drive.Done:
    """Run a task, and kill it at a step. The steps of all hosts are counted together."""
    return drive.run(lab, "any", str(number), when, *words, program=PROGRAM_KILLED_AT)


def kill_leaf_rotation(lab: Lab, folder: Path, pair: Pair) -> str:
    """Kill a rotation of the leaves at each point. No request may fail or be repeated, and no member may restart."""
    clients.equip(lab, folder)
    pids = drive.pids(lab)
    points = pair.part(POINTS)

    with clients.writing(lab, folder) as logs:
        for number, when in points:
            before = served_serials(lab)
            done = run_and_kill(lab, number, when, "rotate-certs", "--force", "-y")
            assert done.code == KILLED, done
            drive.must(lab, "rotate-certs", "-y")
            assert not set(served_serials(lab).values()) & set(before.values()), (number, when)

    assert drive.pids(lab) == pids
    assert_no_request_repeated(lab, logs)
    drive.assert_converged(lab)
    assert drive.leftovers(lab) == []
    return f"{len(points)} × killed; {clients.summary(logs)}"


def kill_ca_replacement(lab: Lab, folder: Path, old: Path, pair: Pair) -> str:
    """Kill a CA replacement every few steps until it completes. The old CA's client is accepted until the last phase."""
    for client in (folder, old):
        clients.equip(lab, client)
    starts = drive.start_counts(lab)
    before = served_serials(lab)
    kills: Counter[State] = Counter()

    with clients.writing(lab, folder, retry=True) as logs:
        step_number = pair.first
        while (done := run_and_kill(lab, step_number, "after", "rotate-certs", "--ca", "-y")).code == KILLED:
            phase = rotation_phase(lab)
            kills[phase] += 1
            assert kills.total() <= STEPS * 2, "it does not come to an end"
            clients.equip(lab, folder)
            clients.give_ca_bundle(lab, old)
            assert phase is State.TRUST_NEW or all(clients.acceptance_by_member(lab, old).values()), phase
            step_number = steps_to_repeat(lab) + pair.every - 1
        assert done.code == 0, done

    assert set(kills) == set(State)
    assert kills.total() >= STEPS // pair.every
    assert not set(served_serials(lab).values()) & set(before.values())
    assert_no_write_lost(lab, logs, starts)
    assert_only_new_ca_trusted(lab, folder, old)
    assert drive.leftovers(lab) == []
    return f"{kills.total()} × killed; {clients.summary(logs)}"


def rotation_phase(lab: Lab) -> State:
    """Return the phase of the CA replacement that the store records."""
    generation = Store.beside(reader.load(lab.inventory)).load()
    assert generation is not None
    assert generation.rotation is not None
    return generation.rotation.state


def steps_to_repeat(lab: Lab) -> int:
    """Return 1 if the last completed step was a leadership transfer, which the next run repeats; otherwise 0."""
    steps = [entry["step"] for entry in last_run(lab) if entry["event"] == "done"]
    return int(bool(steps) and steps[-1].startswith("transfer leadership"))
