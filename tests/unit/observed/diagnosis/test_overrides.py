"""What the next start would get, read by the real script from a rendered unit and the files around it."""

import subprocess
from dataclasses import replace

import pytest

from etcdctl_remote.desired.host import render
from etcdctl_remote.desired.host.build_host_spec import Membership, flags
from etcdctl_remote.desired.host.spec import Platform
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.observed.diagnosis.overrides import find_overrides
from etcdctl_remote.observed.diagnosis.start_sources import read_sources
from etcdctl_remote.observed.observe import Question, command
from etcdctl_remote.scripts import sections
from tests.shells import runs, sh
from tests.unit.observed.host_states import RUNNING, UNIT_CONFIG, cluster_spec, serving_host

pytestmark = runs()

CLUSTER = cluster_spec()
FLAGS = flags(CLUSTER, CLUSTER.node("n1"), Membership("t0", "existing", {}))
WORDS = tuple(f"--{name}={value}" for name, value in FLAGS.items())
DIGEST = "d" * 64
HOST = replace(serving_host("n1"), installed=UNIT_CONFIG, unit=replace(RUNNING, flags=WORDS, digest=DIGEST))
TEXT = render.unit(CLUSTER, FLAGS, DIGEST, Platform("amd64"))
UNIT = "etc/etcd.service"
MINE = "etc/etcd.service.d/m.conf"
VENDOR = "lib/etcd.service.d/m.conf"
ETCD = f"/usr/local/bin/etcd {' '.join(WORDS)}"
START = "ExecStart=\nExecStart="
FORCE = "ETCD_FORCE_NEW_CLUSTER=true"


def answer(root, files):
    systemctl = "#!/bin/sh\necho UnitPath=ROOT/control ROOT/etc ROOT/lib"
    for name, text in {UNIT: TEXT, "bin/systemctl": systemctl, **files}.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text.replace("ROOT", str(root)))
    (root / "bin/systemctl").chmod(0o755)
    sent = command(CLUSTER, Question(CLUSTER.node("n1"), (), etcdctl=False))
    words = sh(sent.script, *(root / UNIT if arg == Layout.UNIT else arg for arg in sent.args))
    return subprocess.check_output(words, env={"PATH": f"{root}/bin:/usr/bin:/bin"}, text=True)


def overrides(root, files, host=HOST):
    found = find_overrides(CLUSTER, host, read_sources(sections(answer(root, files))["sources"]))
    return [each.symptom.removeprefix(f"{root}/").partition(",")[0] for each in found]


@pytest.mark.parametrize(
    ("files", "seen"),
    [
        ({VENDOR: f' Environment = A=b \\\n# note\n "{FORCE}"'}, f"{VENDOR} sets {FORCE}"),
        ({MINE: "EnvironmentFile=-ROOT/%p.*", "etcd.a b": " ETCD_WAL_DIR = '/a'"}, "etcd.a b sets ETCD_WAL_DIR=/a"),
        ({MINE: f"EnvironmentFile=ROOT/e\n{START}{ETCD} $MORE", "e": 'MORE="-a\n -name b"'}, "e sets --name=b"),
        ({MINE: f"{START}/bin/sh -c '{FORCE} exec {ETCD}'"}, f"{MINE} sets {FORCE}"),
        ({MINE: f"{START}/bin/etcd --config-file /a"}, f"{MINE} sets --config-file=/a"),
        ({MINE: f"{START}/bin/etcd --name=n1"}, f"{MINE} leaves out --data-dir"),
        ({MINE: f"{START}/bin/mine.sh"}, f"{MINE} starts another program than etcd"),
        ({MINE: "Environment=ETCD_NAME=n1"}, f"{MINE} sets ETCD_NAME"),
        ({MINE: "BindPaths=/old:/var/lib/etcd"}, f"{MINE} sets BindPaths for /var/lib/etcd"),
        ({UNIT: TEXT.replace("--name=n1", "--name=n1 -unsafe-no-fsync")}, f"{UNIT} sets --unsafe-no-fsync=true"),
        ({UNIT: TEXT.replace("--name=n1", "--name=n2")}, f"{UNIT} sets --name=n2"),
        ({"control/etcd.service": TEXT}, f"control/etcd.service would be used instead of {Layout.UNIT}"),
    ],
)  # fmt: skip
def test_an_override_is_named_with_its_file(tmp_path, files, seen):
    assert overrides(tmp_path, files) == [seen]


@pytest.mark.parametrize(
    "files",
    [
        {MINE: f"#Environment={FORCE}\nEnvironment=ETCD_MAX_WALS=7 ETCD_UNSAFE_NO_FSYNC=False"},
        {VENDOR: f"Environment={FORCE}", MINE: ""},
        {MINE: f"Environment={FORCE}", "lib/service.d/z.conf": "Environment=ETCD_FORCE_NEW_CLUSTER=0"},
        {MINE: f"UnsetEnvironment=ETCD_FORCE_NEW_CLUSTER\nEnvironment={FORCE}"},
        {MINE: "EnvironmentFile=ROOT/e\nEnvironmentFile=", "e": FORCE},
        {MINE: f"{START}/bin/nice -n 5 {ETCD} --log-level debug --initial-cluster=outdated"},
    ],
)
def test_a_setting_that_is_harmless_or_would_not_arrive_is_no_override(tmp_path, files):
    assert overrides(tmp_path, files) == []


def test_a_unit_that_a_deploy_has_corrected_may_replace_the_edited_process(tmp_path):
    edited = replace(HOST, unit=replace(HOST.unit, flags=(*WORDS, "--unsafe-no-fsync=true")))
    assert overrides(tmp_path, {}, edited) == []


@pytest.mark.parametrize("linked", [True, False])
def test_a_unit_may_name_the_data_by_a_link_but_not_a_copy(tmp_path, linked):
    host = replace(HOST, installed=replace(UNIT_CONFIG, data="/var/lib/etcd" if linked else "/old"))
    files = {UNIT: TEXT.replace("--data-dir=/var/lib/etcd", "--data-dir=/old")}
    assert overrides(tmp_path, files, host) == ([] if linked else [f"{UNIT} sets --data-dir=/old"])


def test_variables_of_other_programs_stay_on_the_host(tmp_path):
    said = answer(tmp_path, {MINE: "EnvironmentFile=ROOT/e", "e": f"PASSWORD=hunter2\n{FORCE}"})
    assert (FORCE in said, "hunter2" in said) == (True, False)
