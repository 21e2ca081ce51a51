"""The pure parts of `make matrix PART=mistakes`: which cases a seed draws, and how advice is judged.

That test misconfigures a working cluster, and judges what `status` says. A mistake is named `THING: WAY`, such as
`cert-file: missing`. A *style* is the place where the settings are kept, such as flags. The *oracle* finds the `Truth` with
etcdctl. A verdict is a *hit* if the advice names the mistake and its host, or rightly calls the cluster healthy.
"""

import re

import pytest

from tests.matrix.mistakes.cases import MEMBERS, Case, all_mistakes, draw_cases, example_setups
from tests.matrix.mistakes.oracle import Truth
from tests.matrix.mistakes.scores import passes
from tests.matrix.mistakes.styles import all_files
from tests.matrix.mistakes.verdicts import Hosts, Kind, Verdict, judge, names_thing

SETUPS = example_setups()
MISTAKES = {f"{mistake.thing}: {mistake.way}": mistake for mistake in all_mistakes(SETUPS)}
# The mistake was made on n2 only.
N2_CHANGED = Hosts(
    changed_names=frozenset({"n2"}),
    changed_addresses=frozenset({"192.0.2.12"}),
    unchanged=frozenset({"n1", "n3"}),
)
# What is really the case: n2 is unusable; only the clients of n2 fail; all members work.
BROKEN = Truth({"n2": "timed out"})
CLIENTS = Truth({"n2": "refused"}, clients_only=True)
WORKS = Truth({})
RIGHT = "n2 listens only on 127.0.0.1: correct ETCD_LISTEN_PEER_URLS"  # the correct advice


def make_case(mistake, later=True, hosts=("n2",)):
    """Return a case. With `later`, the mistake is made after the cluster has worked, and not before its first start."""
    return Case(
        number=1,
        version="3.6.18",
        style="flags",
        mistake=MISTAKES[mistake],
        hosts=hosts,
        other="n1",
        later=later,
    )


def verdict_kind(mistake_case, truth, state, *lines, fixes=()):
    """Judge a `status` that reports this state and these lines of advice."""
    status = {"state": state, "advice": lines, "advice_codes": ["unhealthy"] * len(lines)}
    status["findings"] = [{"fixes": [fix]} for fix in fixes]
    return judge(mistake_case, N2_CHANGED, truth, status).kind


def test_a_seed_draws_the_same_cases_again_and_covers_each_version_in_each_style():
    def describe_cases(seed):
        return [f"{case} {case.other}" for case in draw_cases(seed)]

    assert describe_cases(5) == describe_cases(5) != describe_cases(6)
    # No mistake is drawn twice.
    assert len({(case.mistake.thing, case.mistake.way) for case in draw_cases(5)}) == 40
    assert len({(case.version, case.style) for case in draw_cases(5)}) == 12  # four versions in three styles


def test_every_mistake_changes_its_host_and_names_no_address_outside_the_lab():
    for name in MISTAKES:
        files = all_files(make_case(name).applied(SETUPS)["n2"], MISTAKES[name].styles[0])
        text = "".join(file.content.decode() for file in files.values())
        for host in re.findall(r"://([^:]+)", text):
            assert re.fullmatch(r"192\.0\.2\.\d\d+|127\.0\.0\.1|etcd\.invalid", host), name


def test_copying_a_members_value_changes_only_the_other_members():
    # All members get n1's value. `applied` returns only the setups that change.
    case = make_case("advertise-client-urls: another member's", hosts=MEMBERS)
    assert list(case.applied(SETUPS)) == ["n2", "n3"]


@pytest.mark.parametrize(
    ("mistake", "exact", "similar"),
    [
        ("cert-file: missing", "set --cert-file.", "set --peer-cert-file"),
        ("cert-file: missing", "client-transport-security.cert-file", "cert-file of peer-transport-security"),
        ("peer-cert-file: missing", "peer-transport-security.cert-file", "ETCD_CERT_FILE"),
        (
            "initial-cluster: missing",
            "ETCD_INITIAL_CLUSTER in",
            "ETCD_INITIAL_CLUSTER_TOKEN, initial-cluster-state",
        ),
        ("name: another word", "`name` is wrong", "its name is unknown: run `replace-node --name n2`"),
        ("/etc/etcd/ssl/peer.pem: expired", "/etc/etcd/ssl/peer.pem.", "/etc/etcd/ssl/peer-key.pem"),
        ("/etc/etcd/ssl/ca.pem: empty", "ETCD_PEER_TRUSTED_CA_FILE", "the CA"),
        ("port 2380: taken", "192.0.2.12:2380,", "port 12380"),
    ],
)
def test_advice_with_only_a_similar_name_does_not_name_the_setting(mistake, exact, similar):
    assert names_thing(make_case(mistake), exact)
    assert not names_thing(make_case(mistake), similar)


@pytest.mark.parametrize(
    ("truth", "state", "lines", "expected"),
    [
        (BROKEN, "degraded", [RIGHT], Kind.NAMED),
        # The setting and its host must be in one line.
        (BROKEN, "degraded", ["n2 is down", "check ETCD_LISTEN_PEER_URLS"], Kind.NOT_NAMED),
        (BROKEN, "healthy", [RIGHT], Kind.CALLED_HEALTHY),
        (CLIENTS, "healthy", [RIGHT], Kind.NAMED),
        (CLIENTS, "healthy", ["n2 is behind"], Kind.SILENT_HEALTHY),  # called healthy, and not named
        (WORKS, "healthy", [RIGHT], Kind.HEALTHY),
        (WORKS, "degraded", [RIGHT], Kind.FALSE_ALARM),
        (BROKEN, "degraded", [f"{RIGHT}. It is not a firewall"], Kind.NAMED),
        (BROKEN, "degraded", [RIGHT, "n1 cannot reach 192.0.2.12:2380"], Kind.NAMED),
        (BROKEN, "degraded", [RIGHT, "a firewall blocks n2"], Kind.WRONG_CAUSE),
        (BROKEN, "degraded", [RIGHT, "n2 may be loading a large database"], Kind.WRONG_CAUSE),
        (BROKEN, "degraded", [RIGHT, "run `replace-node --name n2`"], Kind.WRONG_CAUSE),
        (BROKEN, "degraded", [RIGHT, "a certificate of n2 has expired"], Kind.WRONG_CAUSE),
        (BROKEN, "degraded", [RIGHT, "n1 has a wrong certificate"], Kind.WRONG_CAUSE),
    ],
)
def test_the_verdict_follows_from_the_oracle_and_the_advice(truth, state, lines, expected):
    assert verdict_kind(make_case("listen-peer-urls: loopback"), truth, state, *lines) == expected


@pytest.mark.parametrize(
    ("fixes", "expected"),
    [
        ([], Kind.NAMED),
        (["correct ETCD_LISTEN_PEER_URLS in /etc/etcd/env"], Kind.NAMED),
        (["correct ETCD_DATA_DIR in /etc/etcd/env"], Kind.WRONG_FIX),
        (["correct ETCD_LISTEN_PEER_URLS in /etc/etcd/env", "mend what the log names"], Kind.WRONG_FIX),
    ],
)
def test_each_fix_must_name_the_mistake(fixes, expected):
    case = make_case("listen-peer-urls: loopback")
    assert verdict_kind(case, BROKEN, "degraded", RIGHT, fixes=fixes) == expected


def test_a_named_cause_counts_as_wrong_only_if_it_does_not_apply():
    assert (
        verdict_kind(make_case("port 2380: dropped"), BROKEN, "down", "a firewall of n2 drops 2380")
        == Kind.NAMED
    )
    line = "n2 was started with another initial-cluster-token: run `replace-node --name n2`"
    # etcd reads the token only at its first start, so a later change cannot be the cause.
    token = "initial-cluster-token: another word"
    assert verdict_kind(make_case(token, later=False), BROKEN, "degraded", line) == Kind.NAMED
    assert verdict_kind(make_case(token), BROKEN, "degraded", line) == Kind.WRONG_CAUSE


@pytest.mark.parametrize(
    ("misses", "expected"),
    [
        ([Kind.NOT_NAMED] * 4, True),
        ([Kind.NOT_NAMED] * 5, False),
        ([Kind.SILENT_HEALTHY], False),
        ([Kind.WRONG_CAUSE], False),
    ],
)
def test_a_seed_passes_with_36_hits_and_no_grave_miss(misses, expected):
    hits = [Kind.NAMED] * (40 - len(misses))
    assert passes([Verdict(kind) for kind in misses + hits]) is expected
