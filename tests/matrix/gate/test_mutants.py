"""The gate matches its model in clusters of six and seven, and its checks detect each of hundreds of one-word mutations.

`make check` runs this only if the gate or its checks differ from their checksums in `noticed.sha256`. A run that passes
rewrites that file: commit it with the change.
"""

import hashlib
from pathlib import Path

from tests.unit.plan import gate_checks, gate_model
from tests.unit.plan.mutants import CODES, PACKAGE, SOURCES, UNCHANGED, module, mutants

ROOT = Path(__file__).parents[3]
SUMS_FILE = Path(__file__).with_name("noticed.sha256")
"""In the format of sha256sum."""
FILES = (
    *(
        f"etcdctl_remote/observed/{name}.py"
        for name in ("member/auth", "health", "state", "member/member_state", "host/unit_state")
    ),
    *(f"etcdctl_remote/plan/{name}.py" for name in ("quorum_view", "quorum_gate", "permit")),
    *(f"tests/unit/plan/{name}.py" for name in ("clusters", "gate_model", "gate_checks", "mutants")),
    "tests/matrix/gate/test_mutants.py",
)
REPORTS = ("StatusRow", "EndpointHealth", "HealthReport")
"""The classes of `health.py` that only `status` and `health` use."""
SUMS = "".join(f"{hashlib.sha256((ROOT / file).read_bytes()).hexdigest()}  {file}\n" for file in FILES)


def test_gate_matches_the_specification_and_every_mutant_is_detected():
    for size in (6, 7):
        assert gate_model.agrees(UNCHANGED, gate_model.cases(size))
    tried = dict.fromkeys(SOURCES, 0)
    survivors = []
    for name, source in SOURCES.items():
        for change, code in mutants(source, REPORTS):
            tried[name] += 1
            if not is_detected(module(CODES | {name: code}, PACKAGE)):
                survivors.append(f"{name}: {change}")
    assert min(tried["plan.quorum_gate"], tried["plan.quorum_view"] + tried["observed.health"]) > 130
    assert survivors == [], f"{len(survivors)} of {tried} changes go unnoticed"
    SUMS_FILE.write_text(SUMS, encoding="ascii")


def is_detected(mutant):
    try:
        for check in (*gate_checks.CHECKS, gate_checks.all_small):
            check(mutant)
    except Exception:
        return True
    return False
