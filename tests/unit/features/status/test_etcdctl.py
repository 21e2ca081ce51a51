"""The task `etcdctl` passes a command on to a node, unless it would bypass the safety check.

A `CannedHost` answers a command by the start of its description, such as "etcdctl", and lists its commands in `asked`.
A `LocalHost` really runs the scripts, on this computer.
"""

import shlex
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from etcdctl_remote import scripts
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.errors import Unreachable, UsageError
from etcdctl_remote.features.status.etcdctl import choose, run_etcdctl, split, verb
from etcdctl_remote.remote.host import Result
from tests.shells import runs
from tests.simulation.fake_hosts import CannedHost, LocalHost, cluster_spec, fake_session

NO_ROUTE = Unreachable("n3: no route to host", "is it up?")


@pytest.fixture(scope="module")
def echo_layout(tmp_path_factory: pytest.TempPathFactory) -> Layout:
    """Return a layout with a fake etcdctl. It prints each argument and a NUL, writes to stderr, and exits with 7."""
    folder = tmp_path_factory.mktemp("bin")
    program = folder / "etcdctl"
    program.write_text("#!/bin/sh\nprintf '%s\\0' \"$@\"\necho to-stderr >&2\nexit 7\n")
    program.chmod(0o755)
    return Layout(bin=str(folder))


OUR_FLAGS = ("--endpoints=https://10.0.0.1", "--cacert=/etc/etcd", "--cert=/etc/etcd", "--key=/etc/etcd")
"""The beginnings of the flags that the task adds to the user's arguments."""


def passed_arguments(result: Result) -> list[str]:
    """Return the arguments that etcdctl got, without our own flags."""
    return [word for word in result.stdout.decode().split("\0")[:-1] if not word.startswith(OUR_FLAGS)]


def etcdctl(session: Session, arguments: str, node: str = "") -> Result:
    """Run etcdctl, and collect its output."""
    out = bytearray()
    err = bytearray()
    code = run_etcdctl(session, split(arguments), node, out=out.extend, err=err.extend)
    return Result(code, bytes(out), bytes(err))


@runs("status/run")
def test_output_and_exit_code_are_passed_on(echo_layout: Layout) -> None:
    result = etcdctl(
        fake_session(LocalHost("n1"), spec=cluster_spec(size=1, paths=echo_layout)), "get /a --prefix"
    )
    assert (result.exit, result.stderr) == (7, b"to-stderr\n")
    assert passed_arguments(result) == ["get", "/a", "--prefix"]


# Any word of characters that are special to a shell, but no flag.
ARGUMENT = st.text(
    alphabet=st.sampled_from("ab $`'\"\\;|&<>(){}*?!#~\n\té-="), min_size=0, max_size=12
).filter(lambda text: not text.startswith("-"))


@given(arguments=st.lists(ARGUMENT, min_size=1, max_size=4))
@settings(deadline=None, max_examples=40)
def test_no_shell_reads_the_arguments(echo_layout: Layout, arguments: list[str]) -> None:
    result = etcdctl(
        fake_session(LocalHost("n1"), spec=cluster_spec(size=1, paths=echo_layout)), shlex.join(arguments)
    )
    assert passed_arguments(result) == arguments


def test_arguments_are_never_pasted_into_the_script() -> None:
    host = CannedHost("n1")
    etcdctl(fake_session(host, spec=cluster_spec(size=1)), "put k '$(reboot)'")
    (command,) = host.asked
    assert command.script == scripts.load("status/run")
    assert command.args[-3:] == ("put", "k", "$(reboot)")


@pytest.mark.parametrize(
    ("arguments", "dropped"),
    [
        ("--endpoints=https://a:1 get k", "--endpoints"),
        ("--endpoints https://a:1 get k", "--endpoints"),
        ("get k --cert /tmp/c --key=/tmp/k", "--cert --key"),
        ("put --cacert=/x k v", "--cacert"),
        ("put k -- --key=v", ""),
        ("get k", ""),
    ],
)
def test_the_users_flags_replace_ours(arguments: str, dropped: str) -> None:
    """etcdctl would use the last one anyway, or refuse both. Words after `--` are no flags."""
    host = CannedHost("n1")
    etcdctl(fake_session(host, spec=cluster_spec(size=1)), arguments)
    # The script gets three arguments of its own, then our flags, then the user's words.
    our_flags = host.asked[0].args[3 : -len(shlex.split(arguments))]
    all_of_ours = {"--endpoints", "--cacert", "--cert", "--key"}
    assert {flag.split("=")[0] for flag in our_flags} == all_of_ours - set(dropped.split())


@pytest.mark.parametrize(
    ("arguments", "why"), [("", "no etcdctl arguments"), ("  ", "no etcdctl"), ("get 'k", "cannot be split")]
)
def test_invalid_etcdctl_arguments_are_a_usage_error(arguments: str, why: str) -> None:
    host = CannedHost("n1")
    with pytest.raises(UsageError, match=why):
        etcdctl(fake_session(host), arguments)
    assert not host.asked


@pytest.mark.parametrize(
    ("arguments", "subcommand", "task"),
    [
        ("member remove 8e9e05c52164694d", "member remove", "remove-node --name NODE"),
        ("--command-timeout 5s member remove 1", "member remove", "remove-node --name NODE"),
        ("-w json member remove 1", "member remove", "remove-node --name NODE"),
        # Flags, their values and empty words do not hide the subcommand. Nor does an abbreviation.
        ("--hex -w=json member --debug remove 1", "member remove", "remove-node --name NODE"),
        ("--password -- member '' remove 1", "member remove", "remove-node --name NODE"),
        ("mem rem 1", "member remove", "remove-node --name NODE"),
        ("member add n4 --peer-urls=https://10.0.0.4:2380", "member add", "add-node"),
        ("member promote 1", "member promote", "promote --name NODE"),
        ("member update 1 --peer-urls=https://10.0.0.4:2380", "member update", "readdress"),
        ("--user root:hunter2 move-leader 1", "move-leader", "move-leader"),
        ("defrag", "defrag", "defrag"),
        ("--command-timeout=60s defrag --cluster", "defrag", "defrag"),
    ],
)
def test_etcdctl_commands_that_bypass_the_safety_check_are_refused(
    arguments: str, subcommand: str, task: str
) -> None:
    host = CannedHost("n1")
    with pytest.raises(
        UsageError, match=f"'{subcommand}' would bypass the safety check and the lock"
    ) as caught:
        etcdctl(fake_session(host), arguments)
    assert caught.value.hint.startswith(f"use the task `{task}` instead")
    assert f"`sudo /usr/local/bin/etcdctl.sh {subcommand} …`" in caught.value.hint
    assert "hunter2" not in f"{caught.value} {caught.value.hint}"
    assert not host.asked


@pytest.mark.parametrize(
    "arguments",
    [
        "member list -w table",
        "-w json member list",
        "member",
        "get member remove",
        "del defrag",
        "put move-leader 1",
        "--user member get remove",
        "make-mirror remove",
        "-- member remove 1",
        "-w",
    ],
)
def test_other_etcdctl_commands_are_passed_on(arguments: str) -> None:
    host = CannedHost("n1")
    etcdctl(fake_session(host), arguments)
    assert host.asked[0].args[-len(arguments.split()) :] == tuple(arguments.split())


def test_a_password_on_the_line_is_not_in_an_error() -> None:
    """Errors quote `about`, the command's description. So it must not repeat the arguments."""
    host = CannedHost("n1")
    etcdctl(fake_session(host), "--user root:hunter2 member list")
    assert "hunter2" not in host.asked[0].about


@pytest.mark.parametrize(
    ("arguments", "noted"),
    [
        ("put k hunter2", "put"),
        ("--user=root:hunter2 get k", ""),
        ("alarm disarm", "alarm"),
        ("'", ""),
        ("", ""),
    ],
)
def test_the_journal_gets_the_first_word_only(arguments: str, noted: str) -> None:
    """What follows may be a secret, and so may the value of a flag."""
    assert verb(arguments) == noted


STOPPED = b"etcd is not running on n1, and etcdctl may wait for it; "


@pytest.mark.parametrize(
    ("arguments", "pid", "others", "warning"),
    [
        ("user list", 0, ["n2", "n3"], STOPPED + b"try --node n2 or n3\n"),
        ("user list", 0, [], STOPPED + b"see `status`\n"),
        ("user list", 1, ["n2"], b""),
        ("--endpoints=https://10.0.0.9:2379 user list", 0, ["n2"], b""),
    ],
)
def test_a_stopped_member_is_named_before_etcdctl_waits_for_it(
    echo_layout, tmp_path, arguments, pid, others, warning
):
    systemctl = tmp_path / "systemctl"
    systemctl.write_text(f"#!/bin/sh\ncase $3 in MainPID) echo {pid} ;; LoadState) echo loaded ;; esac\n")
    systemctl.chmod(0o755)
    host = LocalHost("n1", path=f"{tmp_path}:/usr/bin:/bin")
    other_hosts = [CannedHost(name) for name in others]
    result = etcdctl(fake_session(host, *other_hosts, spec=cluster_spec(paths=echo_layout)), arguments, "n1")
    assert (result.exit, result.stderr) == (7, warning + b"to-stderr\n")
    assert not any(other.asked for other in other_hosts)


@runs("systemd/main_pid")
def test_a_stopped_member_is_passed_over_if_another_runs(echo_layout, tmp_path):
    hosts = []
    for name, pid in (("n1", 0), ("n2", 7)):
        systemctl = tmp_path / name / "systemctl"
        systemctl.parent.mkdir()
        systemctl.write_text(f"#!/bin/sh\ncase $3 in MainPID) echo {pid} ;; LoadState) echo loaded ;; esac\n")
        systemctl.chmod(0o755)
        hosts.append(LocalHost(name, path=f"{systemctl.parent}:/usr/bin:/bin"))
    result = etcdctl(fake_session(*hosts, spec=cluster_spec(paths=echo_layout)), "user list")
    assert result.stderr == b"to-stderr\n"
    assert b"--endpoints=https://10.0.0.2" in result.stdout


def test_missing_etcdctl_exits_127_with_advice_to_deploy(tmp_path: Path) -> None:
    result = etcdctl(
        fake_session(LocalHost("n1"), spec=cluster_spec(size=1, paths=Layout(bin=str(tmp_path)))), "get k"
    )
    assert (result.exit, result.stderr) == (
        127,
        b"etcdctl is not installed on this host: run `deploy` for a new cluster, or else `status`\n",
    )


def test_etcdctl_runs_on_the_named_or_first_reachable_node(tmp_path: Path) -> None:
    session = fake_session(CannedHost("n3"), CannedHost("n2"), unreachable={"n1": NO_ROUTE})
    assert choose(session, "") == "n2"
    assert choose(session, "n3") == "n3"
    with pytest.raises(Unreachable) as caught:
        choose(session, "n1")
    assert caught.value is NO_ROUTE
    with pytest.raises(UsageError, match=r"there is no node n9 in inventory\.yaml") as wrong:
        choose(session, "n9")
    assert wrong.value.hint == "choose one of n1, n2, n3"


@pytest.mark.parametrize("node", ["", "n1"])
def test_etcdctl_fails_as_unreachable_without_a_reachable_node(node: str) -> None:
    with pytest.raises(Unreachable):
        etcdctl(fake_session(unreachable={"n1": NO_ROUTE}), "member list", node)


def test_leading_word_etcdctl_is_accepted_in_the_arguments() -> None:
    assert split("etcdctl member list -w table") == ("member", "list", "-w", "table")
    assert verb("etcdctl member list") == "member"
    with pytest.raises(UsageError, match="bypass the safety check"):
        split("etcdctl member remove 1")
