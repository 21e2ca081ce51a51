"""A unit that was edited and not reloaded is judged by its files, and reloaded only when its member starts.

systemd still shows what it has loaded (`LOADED`), while the files hold what the next start would get. In a unit, `%p` is
its name, here `store`, and `%b` is the boot ID, which our reader does not know.

The fixture `host` is this machine. `host.add(name, code)` puts a fake program first in PATH, and `host.calls` lists the
calls of all fakes. `host.run(script, *arguments)` runs a script, and returns its exit code, stdout and stderr.
"""

import getpass

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.desired.host.spec import FileSpec
from etcdctl_remote.engine.installation.discovery.candidates import HostScan
from etcdctl_remote.features.attach.installation.next_start import overrides
from etcdctl_remote.observed.host.answer import read_encoded_values
from etcdctl_remote.plan.steps.next_start import NOT_LOADED
from etcdctl_remote.plan.steps.node import RestartByRunner, StartEtcd
from etcdctl_remote.remote import files
from etcdctl_remote.remote.host import Command
from etcdctl_remote.remote.runners import Unit
from tests.shells import runs
from tests.simulation.fake_hosts import LocalHost

LOADED = "ExecStart={ path=/gone/etcd ; argv[]=/gone/etcd --name old --data-dir /d ; ignore_errors=no }"


def install(host, folder, unit, drop_in="", noticed="yes"):
    """Write the files of store.service, and have systemd show what it had loaded before.

    `noticed` is systemd's `NeedDaemonReload`: whether it has seen that the files were edited.
    """
    (folder / "store.service").write_text(f"[Service]\n{unit}\n")
    if drop_in:
        (folder / "store.service.d").mkdir()
        (folder / "store.service.d/new.conf").write_text(f"[Service]\n{drop_in}")
    shown = f"Id=store.service\nMainPID=0\n{LOADED}\nNeedDaemonReload={noticed}\n"
    (folder / "shown").write_text(f"{shown}FragmentPath={folder}/store.service\n")
    # `show` prints the file `shown`, and `--value` prints nothing, except for LoadState. `start` keeps a copy of the
    # trial's unit as `started`, and reports the exit code 0 as the trial would. All else fails.
    host.add(
        "systemctl",
        f"""cd {folder}; case $* in
        *"-p Id"*) cat shown ;;
        *LoadState*) echo loaded ;;
        *--value*) ;;
        show*) cat shown ;;
        start*) cp t.service started; echo @@0 >trial/said ;;
        *) exit 3 ;;
        esac""",
    )


def scan(host, folder):
    """Run the script that finds etcd, with `folder` in the place of this machine's units, processes and containers."""
    swapped = dict.fromkeys(("/lib/systemd/system", "/proc", "/var/lib/containers"), folder)
    _, output, _ = host.run("attach/find", folder, "", swapped=swapped)
    assert "systemctl daemon-reload" not in host.calls
    return output


def discover_etcd(host, folder):
    (etcd,) = HostScan(scan(host, folder)).candidates()
    return etcd


@runs("attach/find")
def test_the_edited_files_decide_the_next_start(host, tmp_path):
    (tmp_path / "store.env").write_text("ETCD_DATA_DIR=/other\n")
    install(
        host, tmp_path, f"EnvironmentFile=-{tmp_path}/%p.env\nExecStart=/opt/etcd \\\n# why\n --name '%p'"
    )
    etcd = discover_etcd(host, tmp_path)
    assert (etcd.program, etcd.flags) == ("/opt/etcd", {"name": "store", "data-dir": "/other"})
    assert etcd.runner.reloads


def test_a_new_drop_in_is_judged_although_systemd_has_not_noticed_it(host, tmp_path):
    drop_in = "ExecStart=\nExecStart=/opt/etcd --force-new-cluster"
    install(host, tmp_path, "ExecStart=/opt/etcd --name old", drop_in, noticed="no")
    etcd = discover_etcd(host, tmp_path)
    assert "name" not in etcd.flags
    assert "sets force-new-cluster" in str(next(overrides(etcd)))


@pytest.mark.parametrize(
    ("name", "noticed"), [("new", "no"), ("%b", "yes")], ids=["loaded", "unknown specifier"]
)
def test_files_that_were_not_judged_are_not_reloaded(host, tmp_path, name, noticed):
    install(host, tmp_path, f"ExecStart=/opt/etcd --name {name}", noticed=noticed)
    etcd = discover_etcd(host, tmp_path)
    assert etcd.flags["name"] == "old"
    assert etcd.runner.reloads is False


def test_secrets_in_the_files_stay_on_the_host(host, tmp_path):
    secrets = (
        """A_PASSWORD=hidden B_TOKEN="is hidden" 'C_SECRET=is hidden' "D_PASSWORD=is hidden" ETCD_NAME=new"""
    )
    install(host, tmp_path, f"Environment={secrets}\nExecStart=/opt/etcd --data-dir /d")
    assert "hidden" not in read_encoded_values(scan(host, tmp_path).splitlines())["edited"]
    assert discover_etcd(host, tmp_path).flags["name"] == "new"


@runs("attach/trial")
# A missing file passes only with `-`. NOT_LOADED means that the files passed, but systemd has not loaded them yet.
@pytest.mark.parametrize(
    ("setting", "code"), [("EnvironmentFile=-/lost", NOT_LOADED), ("EnvironmentFile=/lost", 1)]
)
def test_the_trial_takes_the_edited_files(host, tmp_path, setting, code):
    """The trial starts a copy of the unit, t.service, to learn whether the member would start again."""
    place = tmp_path / "trial"
    drop_in = f"{setting}\nExecStart=\nExecStart={host.add('etcd')} --name new"
    install(host, tmp_path, f"User={getpass.getuser()}\nExecStart=/gone/etcd", drop_in, noticed="no")
    host.add("mount")
    host.add("umount")
    trial = Command(
        scripts.load("attach/trial"), (str(place), "t.service", "store.service", "data", str(tmp_path))
    )
    sent = [FileSpec(f"{place}/{name}", b"") for name in ("last", "config")]
    command, payload = files.build_write_command(sent, dirs=(), links=(), nonce="0", by=trial)
    swapped = {"/run/systemd/system": tmp_path}
    result = host.run("attach/trial", *command.args, swapped=swapped, given=payload)
    assert result.code == code, result
    if code == NOT_LOADED:
        assert (tmp_path / "started").read_text().endswith("--name new\n")


@pytest.mark.parametrize("step", [StartEtcd, RestartByRunner])
@pytest.mark.parametrize("edited", [True, False])
def test_only_an_edited_unit_is_reloaded_before_its_start(host, step, edited):
    host.add("systemctl")
    planned = step("n1", runner=Unit("store.service", edited=edited))
    planned.run(LocalHost("n1", host.path), lambda *_: None)
    assert (host.calls[0] == "systemctl daemon-reload") == edited
    assert ("reloaded" in str(planned)) == edited  # the plan says so
    assert "start --no-block" in host.calls[-1]
