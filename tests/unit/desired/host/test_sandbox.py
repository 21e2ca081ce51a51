"""Which paths the unit hides or makes read-only. `tests/matrix/deploy/test_hosts.py` checks this on a real systemd.

`sandbox.restriction` returns the systemd option that keeps etcd from a path, or None. It takes a tuple of values for
each option, one for each line of the unit. `service.resolve({})` gives our default options.
A message may begin with the position of the mistake: "5:12" is line 5, column 12. `parse_inventory` appends `extra` to
a valid inventory of three nodes, so `extra` starts on line 5.
"""

import pytest

from etcdctl_remote.desired.host import sandbox, service
from etcdctl_remote.errors import UsageError
from tests.cluster.sandbox_cases import SANDBOX_CASES
from tests.unit.desired.inventories import parse_inventory


@pytest.mark.parametrize(("path", "options", "sees", "writes"), SANDBOX_CASES)
def test_sandbox_options_decide_which_paths_are_visible_and_writable(
    path: str, options: dict[str, str], sees: bool, writes: bool
) -> None:
    lines = {key: (value,) for key, value in options.items()}
    assert (sandbox.restriction(path, lines, writes=False) is None) == sees
    assert (sandbox.restriction(path, lines, writes=True) is None) == writes


def test_repeated_option_adds_paths_and_an_empty_value_resets() -> None:
    lines = {"InaccessiblePaths": ("/srv -/mnt", "/data")}  # with `-`, the path need not exist
    assert all(sandbox.restriction(f"{path}/etcd", lines, writes=True) for path in ("/srv", "/mnt", "/data"))

    lines = {"InaccessiblePaths": ("/srv -/mnt", "", "/data")}
    assert sandbox.restriction("/srv/etcd", lines, writes=True) is None


def test_default_options_block_var_tmp_and_home_directories() -> None:
    """/var/tmp is private, too, though it is on a disk and outlives a reboot."""
    for path, option in (
        ("/var/tmp/etcd", "PrivateTmp"),
        ("/home/kv", "ProtectHome"),
        ("/root/kv", "ProtectHome"),
    ):
        restriction = sandbox.restriction(path, service.resolve({}), writes=True)
        assert restriction
        assert restriction.option == option
    assert sandbox.restriction("/var/lib/etcd", service.resolve({}), writes=True) is None


@pytest.mark.parametrize(
    ("extra", "message"),
    [
        (
            "paths: {data: /var/tmp/etcd}",
            ":5:15: the systemd unit hides /var/tmp/ from etcd (PrivateTmp); choose another directory",
        ),
        ("paths: {wal: /var/tmp/etcd}", "the systemd unit hides /var/tmp/ from etcd (PrivateTmp)"),
        (
            "service: {ReadOnlyPaths: /var/lib/etcd}",
            ":5:10: /var/lib/etcd: the systemd unit makes /var/lib/etcd/ read-only",
        ),
        (
            "service: {InaccessiblePaths: [/etc]}",
            "/etc/etcd: the systemd unit hides /etc/ from etcd (InaccessiblePaths)",
        ),
    ],
)
def test_inventory_that_hides_etcd_directories_gives_a_warning(extra: str, message: str) -> None:
    assert any(message in line for line in parse_inventory(extra=f"{extra}\n").warnings)


@pytest.mark.parametrize(
    ("extra", "message"),
    [
        (
            "settings: {log-outputs: /var/tmp/log/x}",
            "the systemd unit hides /var/tmp/ from etcd (PrivateTmp)",
        ),
        (
            "paths: {data: /home/kv}\nservice: {ProtectHome: true}",
            "the systemd unit hides /home/ from etcd (ProtectHome)",
        ),
    ],
)
def test_unusable_path_is_a_usage_error(extra: str, message: str) -> None:
    with pytest.raises(UsageError) as caught:
        parse_inventory(extra=f"{extra}\n")
    assert message in caught.value.message


def test_path_opened_by_a_service_option_is_accepted() -> None:
    home = parse_inventory(extra="paths: {data: /home/kv}\nservice: {ProtectHome: read-only}\n")
    assert (home.paths.data, home.service["ProtectHome"]) == ("/home/kv", ("read-only",))
    temporary = parse_inventory(extra="paths: {data: /var/tmp/kv}\nservice: {PrivateTmp: false}\n")
    assert (temporary.paths.data, temporary.service["PrivateTmp"]) == ("/var/tmp/kv", ("false",))
    assert not [line for line in (*home.warnings, *temporary.warnings) if "the systemd unit" in line]
