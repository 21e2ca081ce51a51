"""The first start of a learner, beside the data of a member that we do not manage.

The script runs etcd in the folder `PREPARED` of the data directory, and stops it once its log says that it is ready.
"""

import os
import subprocess

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.plan.steps.restore import PREPARED
from tests.shells import runs, sh


def join(data, etcd, patience=60):
    """Run the script with the shell code `etcd` in the place of etcd. It may make no progress for `patience` seconds."""
    (data / "member").mkdir()
    words = sh(scripts.load("attach/join"), data, os.getuid(), patience, "sh", "-c", etcd, "etcd")
    return subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)


@runs("attach/join", "attach/join.owner")
def test_a_learner_that_is_ready_is_stopped_and_its_data_stays(tmp_path):
    # This etcd writes its flags into `member`, in the place of data.
    process = join(tmp_path, 'echo "$@" >member; echo ready to serve client requests; exec sleep 60')
    assert process.returncode == 0, process.stderr
    assert "--initial-cluster-state=existing" in (tmp_path / PREPARED / "member").read_text()
    with pytest.raises(ProcessLookupError):
        # Signal 0 only asks whether the process exists.
        os.kill(int((tmp_path / PREPARED / "pid").read_text()), 0)


@runs("attach/join")
@pytest.mark.parametrize(
    ("etcd", "patience", "cause"),
    [("echo panic: no key", 60, "no key"), ("exec sleep 60", 0, "no data has arrived")],
)
def test_a_failed_start_leaves_only_the_old_data(tmp_path, etcd, patience, cause):
    process = join(tmp_path, etcd, patience)
    assert process.returncode == 1
    assert cause in process.stderr
    assert [path.name for path in tmp_path.iterdir()] == ["member"]
