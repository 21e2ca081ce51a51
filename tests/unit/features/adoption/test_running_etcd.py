"""What a host reports about its etcd is validated when it is parsed.

`script_output` is what a host prints for one etcd, which is process 7. Its keywords replace single facts: `show` is the
output of `systemctl show`, `words` the command line, `runtime` Go's variables, and `contained` says that etcd runs in a
container.
"""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdctl_remote.values import untrusted
from tests.unit import untrusted_input

from .installations import SHOW, read_installation, script_output


def test_etcd_behind_a_shell_with_a_replaced_program_is_found():
    etcd = read_installation(
        script_output(
            program="/usr/bin/etcd (deleted)",
            parent="6\n",  # a shell, which is the unit's main process; etcd is process 7
            show=SHOW.replace("MainPID=7", "MainPID=6")
            + "EnvironmentFiles=/etc/etcd.env (ignore_errors=no)\n",
            cwd="/srv",
            environment="ETCD_CONFIG_FILE=etcd.yaml",
            runtime="GOMAXPROCS=2\0GOGC=$(id)\0",  # the second value is unsafe, and is dropped
        )
    )
    assert etcd.program == "/usr/bin/etcd"
    assert etcd.config_file == "/srv/etcd.yaml"
    assert etcd.go_variables == ("GOMAXPROCS=2",)
    assert etcd.environment_files() == ["/etc/etcd.env"]


@pytest.mark.parametrize(
    ("text", "refusal"),
    [
        pytest.param("@@host\n", "no etcd is running", id="no process"),
        pytest.param(
            script_output() + script_output().replace("process 7", "process 8"),
            "2 etcd processes",
            id="two processes",
        ),
        pytest.param(
            script_output(environment="ETCDCTL_REMOTE_DIGEST=1"),
            "manages this etcd already",
            id="our own unit",
        ),
        pytest.param(script_output(contained="yes"), "restore --from FILE --foreign", id="container"),
        pytest.param(script_output(version="3.3.25"), "older than 3.4", id="too old"),
        pytest.param(script_output(unit="session-4.scope"), "service of its own", id="in a login session"),
        pytest.param(
            script_output(
                unit="supervisor.service", parent="6", show="MainPID=6\nExecStart=/bin/supervisord"
            ),
            "service of its own",
            id="under supervisord",
        ),
        pytest.param(
            script_output(unit="ssh.service", show=SHOW.replace("MainPID=7", "MainPID=3")),
            "service of its own",
            id="in another program's unit",
        ),
        pytest.param(script_output(words="etcd\0--frob\0"), "--frob is unknown", id="unknown flag"),
    ],
)
def test_a_host_that_cannot_be_adopted_is_refused_with_its_reason(text, refusal):
    with pytest.raises(ValueError, match=refusal):
        read_installation(text)


FACT_NAMES = (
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
@given(st.dictionaries(st.sampled_from(FACT_NAMES), untrusted_input.TEXT, max_size=2))
def test_any_answer_gives_printable_facts_or_a_refusal(changed):
    try:
        etcd = read_installation(script_output(**changed))
        texts = [
            etcd.program,
            etcd.unit,
            etcd.user,
            etcd.cwd,
            etcd.debian_build,
            *etcd.tools.values(),
            *etcd.flags.values(),
        ]
    except ValueError as error:
        texts = [str(error)]
    assert not any(untrusted.CONTROL.search(text) for text in texts)
