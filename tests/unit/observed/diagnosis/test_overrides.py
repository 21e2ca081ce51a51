"""What the next start would get, read by the real script from a rendered unit and the files around it.

An *override* is a setting that waits for the member's next start, and would change its identity, membership or data. A
case maps paths to their texts, in which `ROOT` stands for the test's folder. systemd looks for the unit in `control`,
`etc` and `lib`, in that order.
"""

import subprocess
from dataclasses import replace

import pytest

from etcdctl_remote.desired.host import render
from etcdctl_remote.desired.host.build_host_spec import Membership, flags
from etcdctl_remote.desired.host.spec import Platform
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.observed.diagnosis.overrides import find_overrides
from etcdctl_remote.observed.diagnosis.start_sources import read_sources
from etcdctl_remote.observed.host.unit_state import Directories
from etcdctl_remote.observed.observe import Question, command
from etcdctl_remote.scripts import sections
from tests.shells import NO_OTHER_PROCESSES, runs, sh
from tests.unit.observed.host_states import RUNNING, UNIT_CONFIG, cluster_spec, serving_host

pytestmark = runs()

CLUSTER = cluster_spec()
FLAGS = flags(CLUSTER, CLUSTER.node("n1"), Membership(token="t0", state="existing", pki={}))
ARGUMENTS = tuple(f"--{name}={value}" for name, value in FLAGS.items())
DIGEST = "d" * 64
HOST = replace(
    serving_host("n1"), installed=UNIT_CONFIG, unit=replace(RUNNING, flags=ARGUMENTS, digest=DIGEST)
)
UNIT_TEXT = render.unit(CLUSTER, FLAGS, DIGEST, Platform("amd64"))
UNIT = "etc/etcd.service"
DROP_IN = "etc/etcd.service.d/m.conf"
VENDOR_DROP_IN = "lib/etcd.service.d/m.conf"
ETCD_COMMAND = f"/usr/local/bin/etcd {' '.join(ARGUMENTS)}"
NEW_COMMAND = "ExecStart=\nExecStart="  # how a drop-in replaces the command
FORCE = "ETCD_FORCE_NEW_CLUSTER=true"


def run_observation(root, files):
    """Write the unit and these files below `root`, and return the output of the script that observes a host."""
    systemctl = "#!/bin/sh\necho UnitPath=ROOT/control ROOT/etc ROOT/lib"
    for name, text in {UNIT: UNIT_TEXT, "bin/systemctl": systemctl, **files}.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text.replace("ROOT", str(root)))
    (root / "bin/systemctl").chmod(0o755)
    observation = command(CLUSTER, Question(CLUSTER.node("n1"), (), etcdctl=False))
    args = (root / UNIT if arg == Layout.UNIT else arg for arg in observation.args)
    words = sh(observation.script, *args, swapped=NO_OTHER_PROCESSES)
    return subprocess.check_output(words, env={"PATH": f"{root}/bin:/usr/bin:/bin"}, text=True)


def override_symptoms(root, files, host=HOST):
    """Return how each override is described, up to the first comma. `ROOT` in a file's text stands for `root`."""
    all_overrides = find_overrides(
        CLUSTER, host, read_sources(sections(run_observation(root, files))["sources"])
    )
    return [each.problem.removeprefix(f"{root}/").partition(",")[0] for each in all_overrides]


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        pytest.param(
            {VENDOR_DROP_IN: f' Environment = A=b \\\n# note\n "{FORCE}"'},
            f"{VENDOR_DROP_IN} sets {FORCE}",
            id="continued line with a comment",
        ),
        pytest.param(
            {DROP_IN: "EnvironmentFile=-ROOT/%p.*", "etcd.a b": " ETCD_WAL_DIR = '/a'"},
            "etcd.a b sets ETCD_WAL_DIR=/a",
            id="optional file by wildcard",
        ),
        pytest.param(
            {
                DROP_IN: f"EnvironmentFile=ROOT/e\n{NEW_COMMAND}{ETCD_COMMAND} $MORE",
                "e": 'MORE="-a\n -name b"',
            },
            "e sets --name=b",
            id="variable in the command",
        ),
        pytest.param(
            {DROP_IN: f"{NEW_COMMAND}/bin/sh -c '{FORCE} exec {ETCD_COMMAND}'"},
            f"{DROP_IN} sets {FORCE}",
            id="shell wrapper",
        ),
        pytest.param(
            {DROP_IN: f"{NEW_COMMAND}/bin/etcd --config-file /a"},
            f"{DROP_IN} sets --config-file=/a",
            id="configuration file",
        ),
        pytest.param(
            {DROP_IN: f"{NEW_COMMAND}/bin/etcd --name=n1"},
            f"{DROP_IN} leaves out --data-dir",
            id="flags left out",
        ),
        pytest.param(
            {DROP_IN: f"{NEW_COMMAND}/bin/mine.sh"},
            f"{DROP_IN} starts another program than etcd",
            id="other program",
        ),
        pytest.param(
            {DROP_IN: "Environment=ETCD_NAME=n1"}, f"{DROP_IN} sets ETCD_NAME", id="variable beside its flag"
        ),
        pytest.param(
            {DROP_IN: "BindPaths=/old:/var/lib/etcd"},
            f"{DROP_IN} sets BindPaths for /var/lib/etcd",
            id="bind mount",
        ),
        pytest.param(
            {UNIT: UNIT_TEXT.replace("--name=n1", "--name=n1 -unsafe-no-fsync")},
            f"{UNIT} sets --unsafe-no-fsync=true",
            id="flag with one dash",
        ),
        pytest.param(
            {UNIT: UNIT_TEXT.replace("--name=n1", "--name=n2")}, f"{UNIT} sets --name=n2", id="edited name"
        ),
        pytest.param(
            {"control/etcd.service": UNIT_TEXT},
            f"control/etcd.service would be used instead of {Layout.UNIT}",
            id="unit that outranks ours",
        ),
    ],
)
def test_an_override_is_named_with_its_file(tmp_path, files, expected):
    assert override_symptoms(tmp_path, files) == [expected]


@pytest.mark.parametrize(
    "files",
    [
        pytest.param(
            {DROP_IN: f"#Environment={FORCE}\nEnvironment=ETCD_MAX_WALS=7 ETCD_UNSAFE_NO_FSYNC=False"},
            id="comment and harmless values",
        ),
        pytest.param({VENDOR_DROP_IN: f"Environment={FORCE}", DROP_IN: ""}, id="hidden by a namesake in etc"),
        pytest.param(
            {DROP_IN: f"Environment={FORCE}", "lib/service.d/z.conf": "Environment=ETCD_FORCE_NEW_CLUSTER=0"},
            id="later drop-in resets it",
        ),
        pytest.param({DROP_IN: f"UnsetEnvironment=ETCD_FORCE_NEW_CLUSTER\nEnvironment={FORCE}"}, id="unset"),
        pytest.param(
            {DROP_IN: "EnvironmentFile=ROOT/e\nEnvironmentFile=", "e": FORCE}, id="list of files emptied"
        ),
        pytest.param(
            {
                DROP_IN: f"{NEW_COMMAND}/bin/nice -n 5 {ETCD_COMMAND} --log-level debug --initial-cluster=outdated"
            },
            id="wrapper and harmless flags",
        ),
    ],
)
def test_a_setting_that_is_harmless_or_would_not_arrive_is_no_override(tmp_path, files):
    assert override_symptoms(tmp_path, files) == []


def test_a_unit_that_a_deploy_has_corrected_may_replace_the_edited_process(tmp_path):
    edited = replace(HOST, unit=replace(HOST.unit, flags=(*ARGUMENTS, "--unsafe-no-fsync=true")))
    assert override_symptoms(tmp_path, {}, edited) == []


@pytest.mark.parametrize("linked", [True, False])
def test_a_unit_may_name_the_data_by_a_link_but_not_a_copy(tmp_path, linked):
    """The unit names /old. If that is a link, the observation has resolved it to the real data directory."""
    host = replace(HOST, installed=replace(UNIT_CONFIG, data="/var/lib/etcd" if linked else "/old"))
    files = {UNIT: UNIT_TEXT.replace("--data-dir=/var/lib/etcd", "--data-dir=/old")}
    assert override_symptoms(tmp_path, files, host) == ([] if linked else [f"{UNIT} sets --data-dir=/old"])


def test_variables_of_other_programs_stay_on_the_host(tmp_path):
    output = run_observation(tmp_path, {DROP_IN: "EnvironmentFile=ROOT/e", "e": f"PASSWORD=hunter2\n{FORCE}"})
    assert (FORCE in output, "hunter2" in output) == (True, False)


def test_an_undone_edit_forbids_a_restart_while_etcd_runs_in_the_other_directory(tmp_path):
    host = replace(HOST, stray=Directories("/srv/etcd"))
    assert override_symptoms(tmp_path, {}, host) == ["it runs with its data in /srv/etcd"]
