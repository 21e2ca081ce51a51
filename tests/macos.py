"""Imitate a Mac on this machine: a PATH with only the tools and options of POSIX, and etcd's zip for it."""

import hashlib
import shutil
import sys
import zipfile

OPTIONS = {
    "cat": "u",
    "date": "u",
    "df": "kPt",
    "env": "i",
    "grep": "EFcefilnqsvx",
    "head": "n",
    "mkdir": "mp",
    "mv": "fi",
    "nice": "n",
    "rm": "fiRr",
    "sed": "Eefn",
    "sleep": "",
    "tail": "cfn",
    "tr": "Ccds",
}
"""The tools that we use, each with its options in POSIX.1-2017."""
_TOOL = """#!/bin/sh
for word; do
  case $word in
    --) break ;;
    --* | -*[!{options}-]*) {refuse} ;;
    *'\\|'* | *'\\+'* | *'\\?'*) {refuse} ;;
    -*) ;;
    *) {at_operand} ;;
  esac
done
POSIXLY_CORRECT=1 exec {program} "$@"
"""
_RUN_OTHERS = ("env", "nice")
PROGRAM = (
    sys.executable,
    "-c",
    "import platform; platform.system = lambda: 'Darwin'; from etcdctl_remote.program import main; main()",
)
"""The program, on a computer that says that it is a Mac."""


def posix_tools(folder):
    """Fill a folder with tools that refuse GNU's options and patterns. It has OpenSSH's client too, as a Mac does."""
    folder.mkdir()
    (folder / "refused").touch()
    for name, options in OPTIONS.items():
        refuse = f'echo "{name} $word" >>{folder}/refused; exit 2'
        at_operand = "break" if name in _RUN_OTHERS else ":"
        text = _TOOL.format(options=options, refuse=refuse, at_operand=at_operand, program=shutil.which(name))
        (folder / name).write_text(text)
        (folder / name).chmod(0o755)
    (folder / "sh").symlink_to(shutil.which("bash"))
    (folder / "ssh").symlink_to(shutil.which("ssh"))
    return folder


def refused_calls(tools):
    return (tools / "refused").read_text().splitlines()


def darwin_zip(programs, folder, version, arch):
    """Pack a folder of programs as etcd does for macOS, and add it to the checksums in `folder`."""
    stem = f"etcd-v{version}-darwin-{arch}"
    path = folder / f"{stem}.zip"
    with zipfile.ZipFile(path, "w", strict_timestamps=False) as archive:
        archive.mkdir(stem)
        archive.writestr(f"{stem}/Documentation/etcd", "no program")
        for program in programs.iterdir():
            archive.write(program, f"{stem}/{program.name}")
    with (folder / "SHA256SUMS").open("a", encoding="utf-8") as sums:
        sums.write(f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.name}\n")
