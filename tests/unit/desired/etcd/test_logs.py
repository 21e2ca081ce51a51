"""etcd's log outputs: what the inventory may set, and what that requires on the host.

An output is a *stream*, such as stderr or the journal, or a file, whose directory must be created.
A message may begin with the position of the mistake: "5:12" is line 5, column 12. `parse_inventory` appends `extra` to
a valid inventory of three nodes, so `extra` starts on line 5.
"""

import pytest

from etcdctl_remote.desired.etcd import logs
from etcdctl_remote.desired.host.build_host_spec import Membership, host_spec
from etcdctl_remote.desired.host.spec import DirSpec, Platform
from etcdctl_remote.errors import UsageError
from tests.unit.desired.inventories import fake_pki, parse_inventory

FILE = "/var/log/etcd/etcd.log"


@pytest.mark.parametrize(
    ("value", "files", "only_files"),
    [
        ("stderr", (), ()),
        ("null", (), ()),  # YAML's null: the setting is left at etcd's default
        ("systemd/journal", (), ()),
        (FILE, (FILE,), (FILE,)),
        (f"[stderr, {FILE}]", (FILE,), ()),
        (f"'stdout,{FILE}'", (FILE,), ()),
        (f"[{FILE}, /data/log/b.log]", (FILE, "/data/log/b.log"), (FILE, "/data/log/b.log")),
    ],
)
def test_log_outputs_are_split_into_files_and_streams(
    value: str, files: tuple[str, ...], only_files: tuple[str, ...]
) -> None:
    (node, *_) = parse_inventory(extra=f"settings: {{log-outputs: {value}}}\n").nodes
    assert logs.files(node.settings) == files
    # `only_files` is empty if etcd also logs to a stream.
    assert logs.only_files(node.settings) == only_files


def test_old_log_output_setting_also_gives_a_log_directory() -> None:
    (node, *_) = parse_inventory(version="3.4.45", extra=f"settings: {{log-output: {FILE}}}\n").nodes
    assert logs.directories(node.settings) == ("/var/log/etcd",)


def test_only_the_nodes_that_log_there_get_the_directory() -> None:
    logging_node = "{address: 10.0.0.1, settings: {log-outputs: [/var/log/kv/a, /var/log/kv/b]} }"
    cluster = parse_inventory(
        f'cluster: c\nversion: "3.6.14"\nuser: kv\nnodes: {{n1: {logging_node}, n2: 10.0.0.2, n3: 10.0.0.3}}\n'
    )
    n1_dirs, n2_dirs, _ = (
        host_spec(cluster, node, Membership(token="token-1", state="new", pki=fake_pki()), Platform()).dirs
        for node in cluster.nodes
    )
    assert set(n1_dirs) - set(n2_dirs) == {DirSpec("/var/log/kv", 0o750, "kv", "kv", keeps_permissions=True)}


@pytest.mark.parametrize(
    ("extra", "message"),
    [
        ("settings: {log-outputs: /var/log/etcd.log}", "5:12: `log-outputs`: /var/log is a system directory"),
        (
            "settings: {log-outputs: [stderr, etcd.log]}",
            "'etcd.log' is not a log stream or a file; expected a path such as",
        ),
        ("settings: {log-outputs: /var/log/etcd/}", "'/var/log/etcd/' is not a log stream or a file"),
        ("settings: {log-outputs: 'stderr, /var/log/etcd/x'}", "' /var/log/etcd/x' is not a valid path"),
        ("settings: {log-outputs: /run/etcd/etcd.log}", "does not survive a reboot"),
        ("settings: {log-outputs: /home/ann/log/x}", "the systemd unit hides /home/ from etcd (ProtectHome)"),
        (
            "settings: {log-outputs: /var/lib/etcd/etcd.log}",
            "/var/lib/etcd and /var/lib/etcd (`paths.data`) overlap",
        ),
        ("settings: {log-outputs: /etc/etcd/log/x}", "/etc/etcd/log and /etc/etcd (`paths.config`) overlap"),
        ("paths: {data: /data/kv/db}\nsettings: {log-outputs: /data/kv/x}", "(`paths.data`) overlap"),
        ("settings: {log-outputs: [default, stderr]}", "`default` cannot be combined with other targets"),
        (
            "settings: {log-outputs: [stderr, systemd/journal]}",
            "`systemd/journal` cannot be combined with other targets",
        ),
        (
            "settings: {enable-log-rotation: true}",
            "5:12: log rotation needs exactly one file in `log-outputs`; found none",
        ),
        (
            f"settings: {{enable-log-rotation: true, log-outputs: [{FILE}, /var/log/kv/x]}}",
            "`log-outputs`; found 2",
        ),
        (
            f"settings: {{enable-log-rotation: true, log-outputs: {FILE}, log-rotation-config-json: 'maxsize: 1'}}",
            "`log-rotation-config-json` is not a JSON object",
        ),
    ],
)
def test_log_settings_that_would_stop_etcd_from_starting_are_refused(extra: str, message: str) -> None:
    with pytest.raises(UsageError) as caught:
        parse_inventory(extra=extra + "\n")
    assert message in caught.value.message


def test_log_paths_visible_to_the_unit_are_accepted() -> None:
    home_visible = parse_inventory(
        extra="settings: {log-outputs: /home/ann/log/x}\nservice: {ProtectHome: false}\n"
    )
    assert home_visible.nodes[0].settings["log-outputs"] == "/home/ann/log/x"
    rotated = parse_inventory(
        extra=f"settings: {{enable-log-rotation: true, log-outputs: [stderr, {FILE}]}}\n"
    )
    assert rotated.nodes[0].settings["log-outputs"] == f"stderr,{FILE}"
