"""The real script reads needrestart's files, and the advised line ends the warning.

needrestart restarts services after apt has updated their libraries. Its settings are Perl. `restart` is its mode:
`a` restarts automatically, `i` asks, and `l` only lists.
"""

import subprocess

import pytest

from etcdctl_remote.engine.preflight.facts_command import command
from etcdctl_remote.engine.preflight.needrestart import EXEMPT_ETCD, restarts_etcd
from etcdctl_remote.scripts import sections
from tests.shells import runs, sh

from .host_facts import cluster

pytestmark = runs()

# The hook by which apt calls needrestart.
DEBIAN = 'DPkg::Post-Invoke {"test -x /usr/lib/needrestart/apt-pinvoke && /usr/lib/needrestart/apt-pinvoke || true"; };'
UBUNTU = DEBIAN.replace(" || true", " -m u || true")  # in Ubuntu's mode, the default is to restart
AUTOMATIC = "$nrconf{restart} = 'a';"


def restarts(folder, hook, settings, *, installed=True):
    """Whether needrestart would restart etcd, given the text of apt's hook and of the operator's settings."""
    (folder / "conf.d").mkdir(exist_ok=True)
    (folder / "hooks").mkdir(exist_ok=True)
    (folder / "hooks/99needrestart").write_text(f"{hook}\n")
    (folder / "needrestart.conf").write_text("#$nrconf{restart} = 'i';\n#$nrconf{defno} = 1;\n")
    (folder / "conf.d/mine.conf").write_text(f"{settings}\n")
    swapped = {
        "\nask_systemd 2>/dev/null\nbasics\n": "\ndescribe_needrestart; exit\n",  # only this part of the script
        # Any program that exists can stand in for the installed needrestart.
        "/usr/lib/needrestart/apt-pinvoke": "/bin/sh" if installed else folder / "removed",
        "/etc/apt/apt.conf.d": folder / "hooks",
        "/etc/needrestart": folder,
    }
    facts_command = command(cluster())
    process = subprocess.run(
        sh(facts_command.script, *facts_command.args, swapped=swapped), capture_output=True, text=True
    )
    return restarts_etcd(sections(process.stdout).get("needrestart", []))


@pytest.mark.parametrize(
    ("hook", "settings", "expected"),
    [
        (DEBIAN, "", False),
        (DEBIAN, AUTOMATIC, True),
        (UBUNTU, "# etcd", True),  # a comment exempts nothing
        (UBUNTU, '$nrconf{"restart"} = q(l);', False),
        (DEBIAN, f"{AUTOMATIC} $nrconf{{defno}} = 1;", False),  # the default answer is no
        (UBUNTU, "$nrconf{blacklist_rc} = [\n  qr(^etcd),\n];", False),
        # 1 selects the service, and 0 would exempt it.
        (UBUNTU, "$nrconf{override_rc}{qr(^etcd)} = 1;", True),
    ],
)
def test_only_the_automatic_mode_restarts_etcd(tmp_path, hook, settings, expected):
    assert restarts(tmp_path, hook, settings) is expected


def test_settings_of_a_removed_needrestart_restart_nothing(tmp_path):
    assert not restarts(tmp_path, UBUNTU, AUTOMATIC, installed=False)


def test_advised_command_ends_the_warning(tmp_path):
    assert restarts(tmp_path, UBUNTU, "")
    advised = EXEMPT_ETCD.replace("sudo ", "").replace("/etc/needrestart", str(tmp_path))
    subprocess.run(["sh", "-c", advised], check=True, capture_output=True)
    assert not restarts(tmp_path, UBUNTU, "")
