"""How a command reaches a host, and when the sudo password is used.

The user's login shell may be any shell, so it gets only one simple `line`. That line starts `sh`, through sudo if needed,
which reads `size` bytes of the real `script` from its input. `limit` is the time limit in seconds.
"""

import subprocess

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdctl_remote.errors import LoginFailed
from etcdctl_remote.remote.host import Command
from etcdctl_remote.remote.sudo import Mode, SudoPassword, line, script
from etcdctl_remote.values.secret import Secret

# Without sudo, with a sudo that needs no password, and with one that does.
MODES: tuple[Mode, ...] = ("plain", "free", "password")


@pytest.mark.parametrize("mode", MODES)
def test_line_holds_nothing_that_shells_read_differently(mode: Mode) -> None:
    text = line(mode, nonce="0123abcd", size=100, limit=60)
    before, quoted, after = text.split("'")  # the quoted part is the program for `sh -c`
    assert after == f" sh READY-0123abcd 100 {mode}"
    assert not set("\\!\n`") & set(text)
    assert not set('$"*?~#<>|&;()[]{}') & set(before)
    assert "eval" in quoted


def test_line_has_the_sudo_flags_of_each_mode() -> None:
    assert "sudo" not in line("plain", nonce="x", size=1, limit=60)
    assert " sudo -n -- /usr/bin/env -i PATH=" in line("free", nonce="x", size=1, limit=60)
    assert " sudo --stdin -p PASSWORD-x: -- /usr/bin/env -i PATH=" in line(
        "password", nonce="x", size=1, limit=60
    )


def test_limit_is_rounded_up_and_may_be_absent() -> None:
    assert " timeout -k 2 1 sh -c " in line("plain", nonce="x", size=1, limit=0.2)
    assert "timeout" not in line("plain", nonce="x", size=1, limit=None)


# Any text that can be an argument: without NUL, and without surrogates (Cs).
@given(st.lists(st.text(st.characters(exclude_characters="\0", exclude_categories=["Cs"]))))
def test_arguments_come_back_as_they_went_in(args: list[str]) -> None:
    text = script(Command('printf "%s\\0" "$@"; echo "$#"', tuple(args)))
    output = subprocess.run(["sh"], input=text, capture_output=True, check=True).stdout
    # Without arguments, printf still prints its format once.
    expected = "".join(arg + "\0" for arg in args) if args else "\0"
    assert output == f"{expected}{len(args)}\n".encode()


def test_nul_is_refused() -> None:
    with pytest.raises(ValueError, match="write x: a NUL byte"):
        script(Command("true", ("a\0b",), about="write x"))


def test_password_is_asked_once() -> None:
    prompts: list[int] = []

    def ask() -> Secret:
        prompts.append(1)
        return Secret(b"x")

    password = SudoPassword(ask)
    assert password.get() == password.get() == Secret(b"x")
    assert prompts == [1]


def test_rejected_password_is_not_tried_elsewhere() -> None:
    password = SudoPassword(lambda: Secret(b"x"))
    password.get()
    assert "n1: no" in str(password.reject("n1", "no"))
    with pytest.raises(LoginFailed, match=r"^no on n1, so it was not tried here\n"):
        password.get()

    other = SudoPassword(lambda: Secret(b"x"))
    other.accept()  # a password that has worked once is still tried
    other.reject("n2", "no")
    assert other.get() == Secret(b"x")


def test_password_is_not_shown() -> None:
    password = SudoPassword(lambda: Secret(b"hunter2"))
    password.get()
    assert "hunter2" not in repr(password)
