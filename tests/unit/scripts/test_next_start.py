"""The scripts that try and restart another tool's member.

A *trial* starts a copy of the member's unit, t.service, with a wrapper before etcd. It shows whether the member would
start again.

The fixture `host` is this machine. `host.add(name, code)` puts a fake program first in PATH, and `host.calls` lists the
calls of all fakes. `host.run(script, *arguments)` runs a script, and returns its exit code, stdout and stderr.
"""

import getpass
import shutil
import signal
import subprocess

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.desired.host.spec import FileSpec
from etcdctl_remote.remote import files
from etcdctl_remote.remote.host import Command
from tests.shells import runs
from tests.waiting import PATIENCE

NOT_TRIED = 84  # an exit code of the script
# A fake systemctl. `start` saves the trial's ExecStart line as `started`, and reports the exit code 0 as the trial would.
SYSTEMCTL = """case $* in
cat*) cat unit ;;
*LoadState*) echo loaded ;;
start*) tail -n 1 t.service >started; echo @@0 >trial/said ;;
esac"""


@runs()
@pytest.mark.parametrize(
    # The unit's ExecStart, and that of its trial; None if it is not tried. PLAY stands for the trial's wrapper of etcd.
    ("start", "tried"),
    [
        ("/opt/etcd/etcd \\\n# why\n --name=%i", "PLAY /opt/etcd/etcd --name=a"),
        ('/bin/bash -c "A=$(nproc) exec /bin/etcd"', '/bin/bash -c "A=$(nproc) exec PLAY /bin/etcd"'),
        ("/usr/bin/ionice -c2 -n 0 etcd $ARGS", "/usr/bin/ionice -c2 -n 0 PLAY etcd $ARGS"),
        ("/bin/sh -c '/bin/etcd >/var/log/etcd'", None),
        ("/usr/bin/docker run image /bin/etcd", None),
    ],
)
def test_a_unit_is_tried_if_it_only_starts_etcd(host, tmp_path, start, tried):
    place = tmp_path / "trial"
    (tmp_path / "unit").write_text(f"[Service]\nUser={getpass.getuser()}\nExecStart={start}\n")
    host.add("mount")
    host.add("umount")
    host.add("systemctl", f"cd {tmp_path}\n{SYSTEMCTL}")
    trial = Command(
        scripts.load("attach/trial"),
        (str(place), "t.service", "etcd@a.service", "data", "/etc/systemd/system"),
    )
    # The script expects these files in its input. `last` has lines for the end of the trial's unit.
    sent = [FileSpec(f"{place}/{name}", b"") for name in ("last", "config")]
    command, payload = files.build_write_command(sent, dirs=(), links=(), nonce="0", by=trial)
    result = host.run("attach/trial", *command.args, swapped={"/run/systemd/system": tmp_path}, given=payload)
    assert result.code == (0 if tried else NOT_TRIED), result
    assert not place.exists()
    if tried:
        started = (tmp_path / "started").read_text().replace(f"/bin/sh {place}/play {place}", "PLAY")
        assert started.split() == f"ExecStart={tried}".split()


@runs("attach/restart_unit")
def test_a_unit_restarts_without_its_clients(host):
    host.add("systemctl")
    host.run("attach/restart_unit", "a.service")
    assert host.calls == ["systemctl restart --no-block --job-mode=ignore-requirements a.service"]


@runs("attach/restart_pod")
def test_a_pod_is_ended_only_while_kubelet_runs(host, tmp_path):
    names = tmp_path / "names"
    manifest = tmp_path / "etcd.yaml"
    manifest.touch()

    def restart():
        """Return the exit code. The file `names` stands for the names of all processes."""
        return host.run(
            "attach/restart_pod", manifest, etcd.pid, 0, swapped={"/proc/[0-9]*/comm": names}
        ).code

    # An idle shell named `etcd` plays the pod's process. `poll()` is None while it lives.
    with subprocess.Popen([shutil.copy("/bin/sh", tmp_path / "etcd")], stdin=subprocess.PIPE) as etcd:
        assert (restart(), etcd.poll()) == (1, None)
        names.write_text("kubelet\n")
        assert (restart(), etcd.wait(PATIENCE)) == (0, -signal.SIGTERM)
