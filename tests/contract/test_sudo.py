"""Becoming root with sudo: with and without a password, and every kind of refusal.

This sudo is a fake on our fixed PATH, because a real one cannot be made to refuse on the tester's own machine. The real
sudo is tested on the lab's nodes.
"""

from collections.abc import Callable
from pathlib import Path

import pytest

from etcdctl_remote.desired.host.spec import FileSpec
from etcdctl_remote.errors import LoginFailed, Refused, Unreachable
from etcdctl_remote.plan.key_uploads import refuse_recorded
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.node import WriteFiles
from etcdctl_remote.remote import sudo as sudo_module
from etcdctl_remote.remote.files import build_write_command
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.host import Command, Host
from etcdctl_remote.remote.ssh_host import SshHost
from etcdctl_remote.values.secret import Secret
from tests.debug_log import watch_debug_log

from .connections import Connect, RecordingPrompt
from .sshd import USER, Sshd

SUDO = r"""#!/bin/sh
# sudo as far as we use it: -n, --stdin, -p PROMPT, --
# It acts as the file `mode` says: see `hosts_with_sudo`. It logs each call to `calls`, and counts passwords in `tries`.
echo "$*" >>{folder}/calls
ask= prompt=Password:
while :; do
  case $1 in
    -n) shift ;;
    --stdin) ask=yes; shift ;;
    -p) prompt=$2; shift 2 ;;
    --) shift; break ;;
  esac
done
# The modes that ask for no password. `free` passes on a variable, as `env_keep` would.
case $(cat {folder}/mode) in
  free) exec env http_proxy=kept "$@" ;;
  records) tee -a {folder}/log | "$@"; exit ;;
  records-output) "$@" | tee -a {folder}/log; exit ;;
  tty) echo "sudo: sorry, you must have a tty to run sudo" >&2; exit 1 ;;
  denied) echo "user is not in the sudoers file." >&2; exit 1 ;;
  broken) echo "env: 'timeout': No such file or directory" >&2; exit 127 ;;
esac
[ -n "$ask" ] || {{ echo "sudo: a password is required" >&2; exit 1; }}
echo "We trust you have received the usual lecture." >&2
if [ "$(cat {folder}/mode)" = rs ]; then  # sudo-rs 0.2.5
  printf '[sudo: %s] Password: ' "$prompt" >&2
  IFS= read -r given; echo >&2
  [ "$given" = "pa ss'w\"ord" ] && exec "$@"
  printf 'sudo: Authentication failed, try again.\n[sudo: %s] Password: ' "$prompt" >&2
  IFS= read -r given; exit 1
fi
# The modes that fail after any password.
case $(cat {folder}/mode) in
  unlisted) printf %s "$prompt" >&2; read -r given || exit 1; echo try >>{folder}/tries
    echo "user is not in the sudoers file." >&2; exit 1 ;;
  one-try) printf %s "$prompt" >&2; read -r given || exit 1; echo try >>{folder}/tries
    echo "sudo: 1 incorrect password attempt" >&2; exit 1 ;;
esac
# The mode `password`. It complains in German, so a wrong password cannot be recognised by the text.
for try in 1 2 3; do
  printf %s "$prompt" >&2
  IFS= read -r given || exit 1
  echo "try" >>{folder}/tries
  [ "$given" != "pa ss'w\"ord" ] || exec "$@"
  echo "Das hat nicht funktioniert." >&2
done
exit 1
"""

PASSWORD = "pa ss'w\"ord"
HostsWithSudo = Callable[..., list[Host]]


@pytest.fixture
def hosts_with_sudo(
    server: Sshd, connect: Connect, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> HostsWithSudo:
    """Return a function that makes hosts whose fake sudo has this mode.

    `free` needs no password, `password` asks for one, and `rs` asks as sudo-rs does. `records` and `records-output` log
    a command's input or output. `unlisted` and `one-try` fail after the password; `tty`, `denied` and `broken` before it.
    """
    (tmp_path / "bin" / "sudo").write_text(SUDO.format(folder=tmp_path))
    (tmp_path / "bin" / "sudo").chmod(0o755)
    monkeypatch.setattr(
        sudo_module, "ENVIRONMENT", f"/usr/bin/env -i PATH={tmp_path}/bin:{sudo_module.PATH} LC_ALL=C"
    )

    def make_hosts(mode: str, *names: str, password: object = None) -> list[Host]:
        (tmp_path / "mode").write_text(mode)
        options = {"password": password} if password else {}
        hosts = list(connect(server, *(names or ("n1",)), **options).hosts.values())
        for host in hosts:
            assert isinstance(host, SshHost)
            host.sudo = True
        return hosts

    return make_hosts


def tries(tmp_path: Path) -> int:
    """How many passwords sudo was given."""
    file = tmp_path / "tries"
    return len(file.read_text().splitlines()) if file.exists() else 0


CAT = Command("cat; env", about="the step")


def test_passwordless_sudo_is_called_once_per_command(hosts_with_sudo: HostsWithSudo, tmp_path: Path) -> None:
    (host,) = hosts_with_sudo("free")
    for _ in range(3):
        result = host.run(CAT, b"data\n")
        assert result.text.startswith("data\n")
        assert "proxy" not in result.text  # the variable from sudo has not reached the command
    assert len((tmp_path / "calls").read_text().splitlines()) == 3


def test_password_is_asked_once_for_all_hosts(hosts_with_sudo: HostsWithSudo, tmp_path: Path) -> None:
    prompt = RecordingPrompt(PASSWORD)
    hosts = hosts_with_sudo("password", "n1", "n2", "n3", password=prompt)
    data = bytes(range(256)) * 4000
    for host in hosts:
        for _ in range(2):
            result = host.run(Command("cat"), data)
            assert result.stdout == data
            assert result.stderr == b""
    assert prompt.prompts == ["sudo password"]


@pytest.mark.parametrize(
    ("mode", "message"), [("free", "needs no password"), ("password", "accepted the password")]
)
def test_the_debug_log_says_how_sudo_let_us_in(
    hosts_with_sudo: HostsWithSudo, caplog: pytest.LogCaptureFixture, mode: str, message: str
) -> None:
    watch_debug_log(caplog)
    (host,) = hosts_with_sudo(mode, password=RecordingPrompt(PASSWORD))
    host.run(CAT)
    assert f"n1 | sudo {message}" in caplog.messages
    assert PASSWORD not in caplog.text


@pytest.mark.parametrize("mode", ["password", "rs"])
def test_sudo_lecture_and_prompt_are_removed_from_stderr(hosts_with_sudo: HostsWithSudo, mode: str) -> None:
    """sudo-rs wraps the prompt in one of its own. Both are also removed from streamed output."""
    (host,) = hosts_with_sudo(mode, password=RecordingPrompt(PASSWORD))
    chunks: list[bytes] = []
    for _ in range(2):
        assert host.run(Command("echo oops >&2; echo on")).stderr == b"oops\n"
        command = Command("echo oops >&2; exit 3")
        assert host.stream(command, stdin=None, out=chunks.append, err=chunks.append) == 3
    assert b"".join(chunks) == b"oops\n" * 2


def test_wrong_password_is_detected_with_sudo_rs(hosts_with_sudo: HostsWithSudo) -> None:
    (host,) = hosts_with_sudo("rs", password=RecordingPrompt("wrong"))
    with pytest.raises(LoginFailed, match="sudo rejected the password"):
        host.run(CAT)


def test_secret_is_refused_when_sudo_logs_input(hosts_with_sudo: HostsWithSudo, tmp_path: Path) -> None:
    (host,) = hosts_with_sudo("records")
    assert host.run(Command("cat"), b"plain").text == "plain"
    command, payload = build_write_command(
        [FileSpec("/etc/x.key", Secret(b"PRIVATE"))], dirs=(), links=(), nonce="0" * 12
    )
    with pytest.raises(Refused, match="n1: sudo records the input of commands") as caught:
        host.run(command, payload)
    assert f"{USER} ALL=(root) NOPASSWD: NOLOG_INPUT: NOLOG_OUTPUT: /usr/bin/env" in caught.value.hint
    log = (tmp_path / "log").read_bytes()
    assert b"plain" in log
    assert b"PRIVATE" not in log


def test_a_key_is_not_read_when_sudo_logs_output(hosts_with_sudo: HostsWithSudo, tmp_path: Path) -> None:
    (host,) = hosts_with_sudo("records-output")
    assert host.run(Command("echo plain")).text == "plain\n"
    with pytest.raises(Refused, match=r"n1: sudo records the output .*log_output") as caught:
        host.run(Command("echo PRIVATE", prints_secret=True))
    assert "NOLOG_OUTPUT" in caught.value.hint
    log = (tmp_path / "log").read_bytes()
    assert b"plain" in log
    assert b"PRIVATE" not in log


def test_a_plan_with_keys_is_refused_before_its_first_step(hosts_with_sudo: HostsWithSudo) -> None:
    fleet = Fleet({host.name: host for host in hosts_with_sudo("records", "n1", "n2")})

    def plan(content: bytes | Secret) -> Plan:
        steps = (WriteFiles(name, "write", (FileSpec("/etc/x.key", content),)) for name in ("n1", "n2"))
        return Plan("try", (Stage("Write", tuple(steps)),))

    refuse_recorded(fleet, plan(b"public"))
    with pytest.raises(Refused, match="nothing was changed") as caught:
        refuse_recorded(fleet, plan(Secret(b"PRIVATE")))
    assert caught.value.hosts.keys() == {"n1", "n2"}
    assert "NOLOG_INPUT" in caught.value.hint


@pytest.mark.parametrize("mode", ["free", "password", "records-output"])
def test_secret_is_sent_when_sudo_does_not_log_input(hosts_with_sudo: HostsWithSudo, mode: str) -> None:
    (host,) = hosts_with_sudo(mode, password=RecordingPrompt(PASSWORD))
    for _ in range(2):
        assert host.run(Command("cat", secret=True), b"key").text == "key"


def test_password_is_in_no_argument_and_no_environment(
    hosts_with_sudo: HostsWithSudo, tmp_path: Path
) -> None:
    (host,) = hosts_with_sudo("password", password=RecordingPrompt(PASSWORD))
    text = host.run(Command("env; tr '\\0' ' ' </proc/$PPID/cmdline; tr '\\0' ' ' </proc/$$/cmdline")).text
    assert "ss'w" not in text + (tmp_path / "calls").read_text()  # a part of PASSWORD


def test_wrong_password_is_tried_once_in_all(hosts_with_sudo: HostsWithSudo, tmp_path: Path) -> None:
    """A mistyped password causes one failed login, not three on each host. It is recognised in any locale."""
    prompt = RecordingPrompt("wrong")
    hosts = {host.name: host for host in hosts_with_sudo("password", "n1", "n2", "n3", password=prompt)}
    with pytest.raises(Unreachable) as caught:
        Fleet(hosts).each(lambda host: host.run(CAT))

    messages = sorted(caught.value.hosts.values())
    assert ["sudo rejected the password" in message for message in messages] == [True] * 3
    assert (tries(tmp_path), len(prompt.prompts)) == (1, 1)
    (first_host,) = (host for host, message in caught.value.hosts.items() if "not tried here" not in message)
    # The host that tried the password has the shortest message, which sorts first.
    assert messages[1:] == [f"{messages[0]} on {first_host}, so it was not tried here"] * 2
    assert not any(message.startswith(("n1:", "n2:", "n3:")) for message in messages)
    assert caught.value.hint == sudo_module.RETYPE


@pytest.mark.parametrize(
    ("mode", "reason", "advice", "tried"),
    [
        ("unlisted", "not in the sudoers file", "NOPASSWD: ALL", 3),
        ("one-try", "1 incorrect password", "retype", 1),
    ],
)
def test_sudo_that_ends_after_the_password_is_quoted_for_every_host(
    hosts_with_sudo: HostsWithSudo, tmp_path: Path, mode: str, reason: str, advice: str, tried: int
) -> None:
    """`tried` is the number of hosts that get the password.

    A user who is not in one host's sudoers may be in another's, so all three are tried. A sudo with `passwd_tries=1` ends
    after a wrong password, which must not be tried on the other hosts.
    """
    hosts = {
        host.name: host
        for host in hosts_with_sudo(mode, "n1", "n2", "n3", password=RecordingPrompt(PASSWORD))
    }
    with pytest.raises(Unreachable) as caught:
        Fleet(hosts).each(lambda host: host.run(CAT))
    assert [reason in message for message in caught.value.hosts.values()] == [True] * 3
    assert advice in caught.value.hint
    assert tries(tmp_path) == tried


def test_password_needed_without_a_terminal_is_a_login_failure(
    hosts_with_sudo: HostsWithSudo, tmp_path: Path
) -> None:
    (host,) = hosts_with_sudo("password")
    with pytest.raises(LoginFailed, match="n1: sudo needs a password, but this run cannot ask for it"):
        host.run(CAT)
    assert tries(tmp_path) == 0


@pytest.mark.parametrize(
    ("mode", "message"),
    [
        ("tty", "must have a tty"),
        ("denied", "not in the sudoers file"),
        ("broken", "sudo does not let .* run commands as root: env: 'timeout'"),
    ],
)
def test_sudo_that_refuses_is_quoted_with_the_fix(
    hosts_with_sudo: HostsWithSudo, mode: str, message: str
) -> None:
    (host,) = hosts_with_sudo(mode, password=RecordingPrompt(PASSWORD))
    with pytest.raises(LoginFailed, match=message) as caught:
        host.run(CAT)
    assert "NOPASSWD: ALL" in caught.value.hint
    assert "!requiretty" in caught.value.hint


def test_missing_sudo_is_reported_as_not_installed(
    hosts_with_sudo: HostsWithSudo, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (host,) = hosts_with_sudo("free")
    (tmp_path / "bin" / "sudo").unlink()
    # Leave a PATH with only the other programs that a command needs.
    for name in ("sh", "timeout", "dd"):
        (tmp_path / "bin" / name).symlink_to(f"/usr/bin/{name}")
    monkeypatch.setattr(sudo_module, "ENVIRONMENT", f"/usr/bin/env -i PATH={tmp_path}/bin LC_ALL=C")
    with pytest.raises(LoginFailed, match="sudo is not installed"):
        host.run(CAT)


def test_sudo_rights_revoked_during_a_run_fail_the_next_command(
    hosts_with_sudo: HostsWithSudo, tmp_path: Path
) -> None:
    (host,) = hosts_with_sudo("free")
    host.run(CAT)
    (tmp_path / "mode").write_text("denied")
    with pytest.raises(LoginFailed, match="not in the sudoers file"):
        host.run(CAT, b"data")


def test_commands_that_need_no_root_need_no_sudo(hosts_with_sudo: HostsWithSudo, tmp_path: Path) -> None:
    (host,) = hosts_with_sudo("denied")
    assert host.run(Command("echo on", root=False)).text == "on\n"
    assert not (tmp_path / "calls").exists()


def test_streams_and_held_commands_become_root_too(hosts_with_sudo: HostsWithSudo) -> None:
    (host,) = hosts_with_sudo("password", password=RecordingPrompt(PASSWORD))
    assert list(host.lines(Command("echo one; echo two"))) == ["one", "two"]
    held = host.hold(Command("echo held; cat >/dev/null"))
    assert held.first_line == "held"
    assert not held.why_ended()
    held.close()
    assert held.why_ended()
