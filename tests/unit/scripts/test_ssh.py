"""The scripts that carry a command, without SSH; tests/contract has them behind a real sshd.

The fixture `host` is this machine. `host.add(name, code)` puts a fake program first in PATH, and `host.calls` lists the
calls of all fakes. `host.run(script, *arguments)` runs a script, and returns its exit code, stdout and stderr.
"""

import getpass
import signal
import socket
import subprocess

from etcdctl_remote import scripts
from etcdctl_remote.remote.sudo import END_OF_INPUT, piece
from tests.shells import runs, sh
from tests.waiting import PATIENCE

from .programs import SILENT_SUCCESS, Programs


@runs("ssh/boot")
def test_boot_reads_the_script_and_leaves_it_the_rest(host: Programs) -> None:
    text = b"pwd; umask; cat; exit 7"
    # The line to print first on both outputs, the size of the script in the input, and `plain` for no sudo.
    outcome = host.run("ssh/boot", "READY", len(text), "plain", given=text + b"data")
    # The script ran in / with the umask 0022, and got the input that followed it.
    assert outcome == (7, "READY\n/\n0022\ndata", "READY\n")


@runs("ssh/wait")
def test_a_waiting_shell_runs_one_line_and_leaves_it_the_rest(host: Programs) -> None:
    assert host.run("ssh/wait", given=b"exec cat\nscript and data") == (0, "script and data", "")
    assert host.run("ssh/wait", given=b"echo half") == (1, "", "")  # no line break, so it is not run


@runs("ssh/before_sudo")
def test_before_sudo_appends_stdin_stdout_and_user(host: Programs) -> None:
    # The script runs `echo own`, with three more arguments.
    _, output, _ = host.run("ssh/before_sudo", "echo", "own")
    own, stdin, stdout, user = output.split()
    assert own == "own"
    assert stdin[:5] == "pipe:"
    assert stdout[:5] == "pipe:"
    assert user == getpass.getuser()


@runs("ssh/recorded")
def test_pipes_inserted_by_sudo_logging_are_detected(host: Programs) -> None:
    assert host.run("ssh/recorded") == SILENT_SUCCESS
    # The streams as they were before sudo. Now they are others, as if sudo recorded them. `free`: it needs no password.
    before = {"stdin": "pipe:[1]", "stdout": "pipe:[2]", "asks": "free", "login": "ops", "PATH": host.path}
    process = subprocess.run(sh(scripts.load("ssh/recorded")), env=before, capture_output=True, check=True)
    assert process.stdout == b"input free ops\noutput free ops\n"


@runs("ssh/has_sudo")
def test_sudo_is_found_and_not_run(host: Programs) -> None:
    sudo = host.add("sudo")
    assert host.run("ssh/has_sudo") == (0, f"{sudo}\n", "")
    assert host.calls == []


@runs("ssh/stream")
def test_a_streamed_script_gets_its_pieces_and_ends_with_our_input(host: Programs) -> None:
    # 0 is the seconds between SIGTERM and SIGKILL. `piece` puts the size before the data.
    with host.start("ssh/stream", 0, "cat; echo read; exec sleep 600") as process:
        process.stdin.write((piece(b"one ") + piece(b"two\n") + END_OF_INPUT).decode())
        process.stdin.flush()
        assert [process.stdout.readline() for _ in range(2)] == ["one two\n", "read\n"]
        assert process.poll() is None
        process.stdin.close()
        assert process.wait(PATIENCE) == 128 + signal.SIGTERM


@runs("ssh/relay", "ssh/relay.bash")
def test_a_relay_carries_both_ways() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        words = sh(scripts.load("ssh/relay"), *server.getsockname())
        server.settimeout(PATIENCE)
        pipe = subprocess.PIPE
        with (
            subprocess.Popen(words, stdin=pipe, stdout=pipe, bufsize=0) as process,
            server.accept()[0] as peer,
        ):
            process.stdin.write(b"?")
            assert peer.recv(1) == b"?"
            peer.sendall(b"!")
            assert process.stdout.read(1) == b"!"
            process.stdin.close()
            assert process.wait(PATIENCE) == 0


@runs("ssh/relay")
def test_a_relay_ends_when_the_server_closes(tmp_path, monkeypatch) -> None:
    """Otherwise a member that hangs up would look like one that does not respond. The test delays bash's `wait`."""
    (tmp_path / "late").write_text('wait() { /bin/sleep 0.2; builtin wait "$@"; }')
    monkeypatch.setenv("BASH_ENV", str(tmp_path / "late"))
    with socket.create_server(("127.0.0.1", 0)) as server:
        words = sh(scripts.load("ssh/relay"), *server.getsockname())
        server.settimeout(PATIENCE)
        with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
            with server.accept()[0] as peer:
                peer.sendall(b"bye")
            assert process.wait(PATIENCE) == 0
            assert process.stdout.read() == b"bye"
