"""Try the settings of an attached cluster's next start with a real etcd.

An *attached* cluster is one that another tool has installed. Before we restart such a member, the script `attach/trial_etcd`
runs etcd with the flags, variables and config file that its next start would get, on other ports and without its data.
"""

import json
import os
import socket
import subprocess

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.features.attach.installation.next_start import one_setting_a_line
from etcdctl_remote.plan.steps.next_start import NOT_TRIED
from tests.lab.archives import FOR_TESTS
from tests.shells import runs, sh
from tests.waiting import PATIENCE

pytestmark = pytest.mark.contract


def trial(folder, release, flags=(), variables=(), config=""):
    """Run the script with these settings. Return its code, 0 if etcd would start, and the reason for any other code.

    The script may write only below `work`.
    """
    folder /= "trial"
    (folder / "work").mkdir(parents=True)
    (folder / "config").write_text(one_setting_a_line(config.encode()))
    command = sh(scripts.load("attach/trial_etcd"), folder, release / "etcd", *flags)
    environment = {"PATH": os.environ["PATH"], **dict(variables)}
    output = subprocess.check_output(command, cwd=folder, env=environment, text=True, timeout=PATIENCE)
    assert {path.name for path in folder.iterdir()} == {"work", "config"}
    reason, _, code = output.rpartition("@@")  # the last line is @@ and the exit code
    return int(code), reason.strip()


@pytest.mark.slow
@pytest.mark.parametrize("version", FOR_TESTS)
@pytest.mark.parametrize("style", ["flags", "variables", "config"])
def test_good_settings_pass_without_the_members_ports_and_files(tmp_path, programs, version, style):
    # The port is taken, as the running member's would be.
    with socket.create_server(("127.0.0.1", 0)) as taken:
        url = f"http://127.0.0.1:{taken.getsockname()[1]}"
        kinds = ("listen-client", "advertise-client", "listen-peer", "listen-metrics")
        settings = {f"{kind}-urls": url for kind in kinds}
        settings |= {"data-dir": "data", "wal-dir": "wal", "initial-cluster-state": "existing"}
        settings |= {"logger": "zap", "log-level": "error", "log-outputs": "etcd.log"}
        # The same settings in each style. The keys are the names of `trial`'s parameters.
        forms = {
            "flags": [word for name, value in settings.items() for word in (f"--{name}", value)],
            "variables": {
                f"ETCD_{name.upper().replace('-', '_')}": value for name, value in settings.items()
            },
            "config": json.dumps(settings | {"log-outputs": ["etcd.log"]}, indent=2),
        }
        assert trial(tmp_path, programs(version), **{style: forms[style]}) == (0, "")


@pytest.mark.slow
@pytest.mark.parametrize("version", FOR_TESTS)
@pytest.mark.parametrize(
    ("settings", "words"),
    [
        ({"variables": {"ETCD_HEARTBEAT_INTERVAL": "abc"}}, "ETCD_HEARTBEAT_INTERVAL"),
        ({"variables": {"ETCD_DATA_DIR": "a"}, "flags": ["--data-dir=a"]}, "ETCD_DATA_DIR"),
        ({"flags": ["--colour=red"]}, "not defined: -colour"),
        ({"flags": ["--heartbeat-interval=900"]}, "5 times"),
        ({"flags": ["--auto-compaction-retention=soon"]}, "soon"),
        (
            {
                "flags": [
                    "--listen-peer-urls=https://127.0.0.1:1",
                    "--peer-cert-file=lost",
                    "--peer-key-file=lost",
                ]
            },
            "lost",
        ),
        ({"config": "log-outputs: [stderr, /lost/etcd.log]"}, "/lost/etcd.log"),
        ({"config": "heartbeat-interval: abc"}, "heartbeat-interval"),
    ],
)
def test_bad_settings_fail_in_etcds_words(tmp_path, programs, version, settings, words):
    code, reason = trial(tmp_path, programs(version), **settings)
    assert code == 1, reason
    assert words in reason


@runs("attach/trial_etcd")
@pytest.mark.parametrize(
    ("flag", "code"), [("--name=a", 0), ("--force-new-cluster", 1), ("--config-file=a", 1)]
)
def test_flags_that_could_affect_the_data_are_refused(tmp_path, programs, flag, code):
    exit_code, _ = trial(tmp_path, programs("3.6.18"), flags=[flag])
    assert exit_code == code


def test_a_script_is_not_run(tmp_path, tmp_path_factory):
    """If the unit's program is a wrapper script, it cannot safely run beside the member."""
    script = tmp_path_factory.mktemp("bin") / "etcd"
    script.write_text("#!/bin/sh\ntouch ran\n")
    script.chmod(0o755)
    assert trial(tmp_path, script.parent) == (NOT_TRIED, f"{script} is a script")


@pytest.mark.slow
def test_the_older_name_of_log_outputs_passes(tmp_path, programs):
    assert trial(tmp_path, programs("3.4.23"), flags=["--log-output=stdout"]) == (0, "")
