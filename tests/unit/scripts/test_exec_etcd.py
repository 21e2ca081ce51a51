"""A temporary etcd gets no settings from our environment, and a kill of `$!` reaches it."""

import os
import re
import shutil
import subprocess

from etcdctl_remote import scripts
from tests.shells import runs, sh

START = """exec_etcd sh -c 'echo "$$ $ETCD_UNSUPPORTED_ARCH${ETCD_NAME+ named}${variable+ variable}"' & wait; echo $!"""


@runs(bash=True)
def test_the_program_is_the_background_process_and_has_none_of_our_variables(tmp_path):
    forking_env = tmp_path / "env"  # as in older uutils
    forking_env.write_text(f'#!/bin/sh\n{shutil.which("env")} "$@"\nexit\n')
    forking_env.chmod(0o755)
    variables = {
        "PATH": f"{tmp_path}:{os.environ['PATH']}",
        "ETCD_NAME": b"n\xff1\n*=two lines",
        "variable": "the loop's own",
        "SHELLOPTS": "braceexpand",  # read-only in bash
    }
    output = subprocess.check_output(sh(scripts.load("lib/exec_etcd") + START), env=variables, text=True)
    seen, background = output.splitlines()
    assert seen == f"{background} arm64"


def test_no_script_starts_env_in_the_background():
    texts = {path: path.read_text("utf-8") for path in scripts.FOLDER.parent.rglob("*.sh")}
    in_background = re.compile(r"^[^#\n]*\benv (.*\\\n)*.* &$", re.M)
    assert in_background.search("env -i etcd \\\n  --name=a &\n")
    assert [path.name for path, text in texts.items() if in_background.search(text)] == []
