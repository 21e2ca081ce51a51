"""What a host reports about its etcd is validated when it is parsed."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdctl_remote.values import untrusted
from tests.unit import untrusted_input

from .installations import SHOW, output, read


def test_etcd_behind_a_shell_with_a_replaced_program_is_found():
    found = read(
        output(
            program="/usr/bin/etcd (deleted)",
            parent="6\n",
            show=SHOW.replace("=7", "=6") + "EnvironmentFiles=/etc/etcd.env (ignore_errors=no)\n",
            cwd="/srv",
            environment="ETCD_CONFIG_FILE=etcd.yaml",
            runtime="GOMAXPROCS=2\0GOGC=$(id)\0",
        )
    )
    assert (found.program, found.config_file, found.runtime) == (
        "/usr/bin/etcd",
        "/srv/etcd.yaml",
        ("GOMAXPROCS=2",),
    )
    assert found.environment_files() == ["/etc/etcd.env"]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("@@host\n", "no etcd is running"),
        (output() + output().replace("process 7", "process 8"), "2 etcd processes"),
        (output(environment="ETCDCTL_REMOTE_DIGEST=1"), "manages this etcd already"),
        (output(contained="yes"), "restore --from FILE --foreign"),
        (output(version="3.3.25"), "older than 3.4"),
        (output(unit="session-4.scope"), "service of its own"),
        (
            output(unit="supervisor.service", parent="6", show="MainPID=6\nExecStart=/bin/supervisord"),
            "service of its own",
        ),
        (output(unit="ssh.service", show=SHOW.replace("=7", "=3")), "service of its own"),
        (output(words="etcd\0--frob\0"), "--frob is unknown"),
    ],
    ids=lambda value: value if "@@" not in value else "",
)
def test_a_host_that_cannot_be_adopted_is_refused_with_its_reason(text, said):
    with pytest.raises(ValueError, match=said):
        read(text)


KEYS = (
    "program",
    "unit",
    "cwd",
    "user",
    "parent",
    "files",
    "words",
    "environment",
    "runtime",
    "version",
    "tools",
    "show",
    "build",
)


@untrusted_input.few_examples
@given(st.dictionaries(st.sampled_from(KEYS), untrusted_input.TEXT, max_size=2))
def test_any_answer_gives_printable_facts_or_a_refusal(changed):
    try:
        found = read(output(**changed))
        said = [
            found.program,
            found.unit,
            found.user,
            found.cwd,
            found.build,
            *found.tools.values(),
            *found.flags.values(),
        ]
    except ValueError as error:
        said = [str(error)]
    assert not any(untrusted.CONTROL.search(text) for text in said)
