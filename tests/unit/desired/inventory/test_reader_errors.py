"""Every mistake in an inventory is reported with its position.

An expected error is the start of a message, after LINE:COLUMN. The faulty text is usually the first line of the file.
"""

from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.errors import UsageError
from tests.unit.desired.inventory.inventory_texts import HEAD, NODES, with_required_keys


def mistakes(text: str) -> list[str]:
    """Return the errors in this text. Each has the form `inv.yaml:LINE:COLUMN: MESSAGE`."""
    with pytest.raises(UsageError) as caught:
        reader.parse(text, Path("inv.yaml"))
    return caught.value.message.splitlines()


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("version: 3.10\n", "1:10: '3.10' is not a version number; expected X.Y.Z, for example "),
        ("version: 3.6\n", "1:10: '3.6' has no patch number; expected a full version such as \"3.6.18\""),
        ("cluster: 36\n", '1:10: `cluster` is 36; expected text: write it in quotes, "36"'),
        ('version: "3.6"\n', "1:10: '3.6' has no patch number; expected a full version such as \"3.6.18\""),
        ('version: "3.8.0"\n', "1:10: etcd 3.8 is not known; expected one of"),
        ("cluster: de/mo\n", "1:10: 'de/mo' is not a valid name; expected 1 to 63 letters"),
        ("clutser: demo\n", "1:1: unknown key `clutser`; did you mean `cluster`?"),
        ("port: 22\n", "1:1: unknown key `port`; move it under `ssh`"),
        (
            "nodes: {n1: {address: 10.0.0.1, user: etcd}}\n",
            "1:33: unknown key `user`; move it under `ssh` (at the top level, `user` is the system user",
        ),
        (
            "nodes: {n1: {address: 10.0.0.1, version: 3.6.18}}\n",
            "1:33: unknown key `version`; move it to the top",
        ),
        (
            "release: {url: 'https://a.b/etcd/v3.6.18/etcd-v3.6.18-linux-amd64.tar.gz'}\n",
            "1:16: this is the URL of one archive",
        ),
        ("ssh_user: ops\n", "1:1: unknown key `ssh_user`; write it as `user` under `ssh`"),
        ("log-level: debug\n", "1:1: unknown key `log-level`; move it under `settings`"),
        (
            "nodes: {n1: '10.0.0.1:2379'}\n",
            "1:13: '10.0.0.1:2379' is not a host name; expected an IP address or a DNS name, without port",
        ),
        (
            "nodes: {n1: 'https://10.0.0.1'}\n",
            "1:13: 'https://10.0.0.1' is not a host name",
        ),
        ("nodes: {n1: 10.0.0.1.}\n", "1:13: '10.0.0.1.' is not an IP address"),
        (
            "nodes: {n1: 'etcd1:2379'}\n",
            "1:13: 'etcd1:2379' is not a host name; expected an IP address or a DNS name, without port",
        ),
        (
            "nodes: {n1: {address: 10.0.0.1, host: 'a:22'}}\n",
            "1:39: 'a:22' is not a host; expected an address, a host name or an OpenSSH alias "
            "(a port goes under `ssh.port`)",
        ),
        (
            "nodes: {n1: {address: 10.0.0.1, advertise: 'https://a.b:2379'}}\n",
            "1:44: 'https://a.b:2379' is not a host name; expected an IP address or a DNS name, without port",
        ),
        ("nodes: {}\n", "1:8: `nodes` is a map; expected at least one"),
        (
            f"nodes: {{{', '.join(f'n{n}: 10.0.1.{n}' for n in range(1, 52))}}}\n",
            "1:8: `nodes` is a map; expected at most 50",
        ),
        ("nodes:\n", "1:7: `nodes` is empty; expected a map"),
        ("nodes: {n1: 0.0.0.0}\n", "1:13: 0.0.0.0 is not the address of a single host"),
        ("nodes: {n1: 'fe80::1'}\n", "1:13: fe80::1 is link-local"),
        ("nodes: {n1: 10.0.0.256}\n", "1:13: '10.0.0.256' is not an IP address; expected IPv4 or IPv6"),
        ("nodes: {n1: {}}\n", "1:9: node `n1` has no address; expected `address` or `interface`"),
        ("nodes: {n1: }\n", "1:9: node `n1` has no address; expected an IP address or a DNS name"),
        ("nodes: {n1: 7}\n", "1:13: `n1` is 7; expected text"),
        ("nodes: {'a b': 10.0.0.1}\n", "1:9: 'a b' is not a valid name"),
        ("nodes: {1: 10.0.0.1}\n", '1:9: YAML does not read the key 1 as text; put it in quotes: "1"'),
        (
            "nodes: {n1: {interface: wg0}}\n",
            "1:14: `interface` gives SSH no address to connect to; add `host`",
        ),
        (
            "nodes: {n1: {interface: wg0, address: 10.0.0.1, host: a}}\n",
            "1:14: both `address` and `interface` are set; keep only one",
        ),
        (
            "nodes: {a: 10.0.0.1, a: 10.0.0.2}\n",
            "1:22: `a` is given twice, first on line 1; remove one",
        ),
        (
            "nodes: {a: 10.0.0.1, A: 10.0.0.2}\n",
            "1:22: name A is already used by node `a`; it must be unique",
        ),
        (
            "nodes: {a: 10.0.0.1, b: 10.0.0.1}\n",
            "1:25: address 10.0.0.1 is already used by node `a`; it must be unique",
        ),
        ("nodes: {a: 'fd00::1', b: 'fd00:0::1'}\n", "1:26: address fd00::1 is already used by node `a`"),
        (
            "nodes: {a: {address: 10.0.0.1, host: h}, b: {address: 10.0.0.2, host: h}}\n",
            "1:71: host h is already used by node `a`; it must be unique",
        ),
        (
            "nodes: {a: 127.0.0.1, b: 10.0.0.2}\n",
            "1:12: 127.0.0.1 is a loopback address, so other members cannot connect to it",
        ),
        ("nodes: {a: {address: 10.0.0.1, names: [x, 5]}}\n", "1:43: item 2 of `names` is 5; expected text"),
        (
            "nodes: {a: {address: 10.0.0.1, host: ops@h}}\n",
            "1:38: 'ops@h' includes a user; write only the host",
        ),
        ("ssh: {port: ssh}\n", "1:13: `port` is the text 'ssh'; expected a whole number"),
        ("ssh: {port: 70000}\n", "1:13: `port` is 70000; expected at most 65535"),
        ("ssh: {host_keys: off}\n", "1:18: `host_keys` is off; expected strict or accept-new"),
        (
            "ssh: {jump: 'a b'}\n",
            "1:13: 'a b' is not a host; expected [USER@]HOST[:PORT], such as ops@[fd00::1]:2222",
        ),
        ("ssh: {jump: 'a:99999'}\n", "1:13: 'a:99999' has no valid port; expected 1 to 65535"),
        (
            "ports: {peer: 2379}\n",
            "1:15: port 2379 is used for both `client` and `peer`; expected different ports",
        ),
        (
            "paths: {data: /var/lib}\n",
            "1:15: /var/lib is a system directory; expected a subdirectory that only etcd uses",
        ),
        (
            "paths: {config: /etc/ssl}\n",
            "1:17: /etc/ssl is a system directory; expected a subdirectory that only etcd uses",
        ),
        (
            "paths: {config: /run/etcd}\n",
            "1:17: /run/etcd does not survive a reboot; expected a directory on",
        ),
        ("paths: {data: /dev/shm/etcd}\n", "1:15: /dev/shm/etcd does not survive a reboot"),
        ("paths: {wal: /var/run}\n", "1:14: /var/run does not survive a reboot"),
        ("paths: {bin: /sys/bin}\n", "1:14: /sys/bin does not survive a reboot"),
        (
            "paths: {bin: /home/ops/bin}\n",
            "1:14: the systemd unit hides /home/ from etcd (ProtectHome); choose another",
        ),
        (
            "paths: {config: /root/etcd}\n",
            "1:17: the systemd unit hides /root/ from etcd (ProtectHome); choose another",
        ),
        (
            "paths: {data: var/lib/etcd}\n",
            "1:15: 'var/lib/etcd' is not a valid path; expected an absolute path",
        ),
        (
            "paths: {wal: /var/lib/etcd/member/log}\n",
            "1:14: /var/lib/etcd/member/log is inside `data`; expected a separate directory",
        ),
        ("paths: {config: /var/lib/etcd}\n", "1:17: /var/lib/etcd is the default of `data`;"),
        ("paths: {config: /var/lib}\n", "1:17: /var/lib contains the default of `data`;"),
        ("paths: {data: /usr/local/bin}\n", "1:15: /usr/local/bin is the same as `bin`;"),
        (
            "paths: {data: /home/etcd/x}\n",
            "1:15: the systemd unit hides /home/ from etcd (ProtectHome); choose another directory",
        ),
        (
            "settings: {enable-v2: true}\n",
            "1:12: `enable-v2` was removed in etcd 3.6; remove it",
        ),
        (
            "settings: {hartbeat-interval: 1}\n",
            "1:12: unknown etcd setting `hartbeat-interval`; did you mean `heart",
        ),
        ("settings: {cert-file: a}\n", "1:12: `cert-file` is managed by etcdctl-remote; use `pki` instead"),
        (
            "settings: {heartbeat-interval: 500}\n",
            "1:12: `election-timeout` 1000 is less than 5 heartbeats of 500 ms; expected at least 2500",
        ),
        (
            "settings: {auto-compaction-mode: revision}\n",
            "1:12: mode revision needs a number of revisions in `auto-compaction-retention`, not 1h",
        ),
        ("service: {ExecStart: x}\n", "1:11: `ExecStart` is managed by etcdctl-remote; use `paths.bin`"),
        ("service: {After: x}\n", "1:11: `After` belongs in [Unit], not [Service]; put it in a drop-in"),
        ("service: {Environment: ETCD_NAME=x}\n", "1:11: ETCD_… variables conflict with flags"),
        ("service: {Nice: {a: 1}}\n", "1:11: `Nice` is a map or a nested list"),
        (
            "pki: {leaf_days: 9999}\n",
            "1:18: certificates would expire after their CA; expected at most `ca_days`",
        ),
        ("pki: {key: rsa}\n", "1:12: `key` is the text 'rsa'; expected ecdsa-p256, ecdsa-p384"),
        (
            "release: {url: 'http://mirror/etcd'}\n",
            "1:16: a download over plain http can be forged; use https, or put the archive's",
        ),
        (
            "release: {sha256: {a: abc}}\n",
            "1:23: 'abc' is not a SHA-256 checksum; expected 64 hexadecimal digits",
        ),
        (
            "release: {archive: 'x-{v}'}\n",
            "1:20: 'x-{v}' is not a valid file pattern; expected only {version} and {arch}",
        ),
        ("user: Etcd\n", "1:7: 'Etcd' is not a system user"),
        (
            "backup: {to: 'ftp://h/x'}\n",
            "1:14: ftp:// URLs are not supported; expected a folder, sftp",
        ),
        ("backup: {to: [a, 'ftp://h/x']}\n", "1:18: ftp:// URLs are not supported"),
        ("backup: {to: []}\n", "1:14: `to` is a list; expected at least one"),
        ("backup: {to: [a, b, a/]}\n", "1:21: a/ is given twice; remove one"),
        ("backup: {encrypt: [me]}\n", "1:20: 'me' is not a recipient; expected age1… or an SSH public key"),
        (
            "backup: {max_age: 24}\n",
            "1:19: 24 has no unit; expected a whole number and a unit: 90m (minutes)",
        ),
        ("backup: {with_pki: true}\n", "1:10: the CA keys are stored only in encrypted form"),
        (
            "backup: {with_pki: true}\nmanaged: false\n",
            "1:10: with `managed: false`, there is no certificate store to back up",
        ),
        ("backup: {max_age: '24'}\n", "1:19: '24' is not a duration; use a whole number and a unit"),
        ("backup: {max_age: 0h}\n", "1:19: the duration 0h is zero; expected at least 1 and a unit"),
        ("backup: {keep: {last: -1}}\n", "1:23: `last` is -1; expected at least 0"),
        ("backup: {keep: {dayly: 1}}\n", "1:17: unknown key `dayly`; did you mean `daily`?"),
        (
            "backup: {keep: {last: 0, daily: 0, weekly: 0, monthly: 0}}\n",
            "1:10: this would keep no backups; set at least one count above 0, such as `last: 7`",
        ),
    ],
)
def test_mistake_is_reported_with_location_and_expected_value(text: str, expected: str) -> None:
    # One node whose name and address occur in no case, so that it adds no error.
    errors = mistakes(with_required_keys(text, nodes="nodes: {n9: 10.9.9.9}\n"))
    assert any(error.startswith(f"inv.yaml:{expected}") for error in errors), "\n".join(errors)


def test_all_mistakes_at_once_in_the_order_of_the_file() -> None:
    errors = mistakes(
        'cluster: "a b"\n'  # 1: an invalid name
        'version: "3.6.18"\n'
        "shh: {}\n"  # 3: an unknown key
        "nodes:\n"
        "  n1: 10.0.0.1\n"
        "  n1: 10.0.0.9\n"  # 6: a repeated name
        "  n2: 10.0.0.1\n"  # 7: a repeated address
        "settings:\n"
        "  debug: true\n"  # 9: a removed flag
        "service:\n"
        "  ExecReload: x\n"  # 11: an option that may not be set
        "ports: {client: x}\n"  # 12: not a number
    )
    line_numbers = [error.split(":")[1] for error in errors]
    assert line_numbers == ["1", "3", "6", "7", "9", "11", "12"]


def test_missing_keys_are_named() -> None:
    errors = mistakes("{}")
    assert errors == [
        "inv.yaml:1:1: `cluster` is missing; expected the cluster's name, used in its certificates, journal and token",
        'inv.yaml:1:1: `version` is missing; expected the etcd version in quotes, such as "3.6.18"',
        "inv.yaml:1:1: `nodes` is missing; expected the members by name, each with an address or a map",
    ]


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("", "1:1: not an inventory"),
        ("- a\n", "1:1: not an inventory"),
        ("just text", "1:1: not an inventory"),
        ("cluster: [a\n", "2:1: invalid YAML: "),
        ("cluster: x\n\tversion: y\n", "2:1: invalid YAML: "),
        ("a: &a [*a]\n", "1:1: the aliases (`*name`) expand to too much data"),
        # On one line, the newest libyaml would look ahead, and report its own limit first.
        ("[\n" * 5000, "1:1: nested more than 30 levels deep"),
        ("a: b\n---\nc: d\n", "2:1: invalid YAML: "),
        ("? [a]\n: 1\n", "1:3: a list or map is used as a key"),
        ("a: 'x\0'\n", "1:1: invalid YAML"),
    ],
)
def test_file_that_is_not_an_inventory_is_refused_with_a_location(text: str, expected: str) -> None:
    assert any(error.startswith(f"inv.yaml:{expected}") for error in mistakes(text))


def test_billion_laughs_alias_expansion_is_refused() -> None:
    """Each list has nine aliases of the list before it, so the last would expand to 9 ** 10 items."""
    lines = ["a0: &a0 [x, x, x, x, x, x, x, x, x]"]
    lines += [f"a{n}: &a{n} [{', '.join([f'*a{n - 1}'] * 9)}]" for n in range(1, 10)]
    assert "expand to too much data" in mistakes("\n".join(lines))[0]


def test_missing_unreadable_or_non_utf8_file_is_a_usage_error(tmp_path: Path) -> None:
    good = tmp_path / "inventory.yaml"
    good.write_text(HEAD + NODES, "utf-8")
    assert reader.load(good).name == "demo"
    with pytest.raises(UsageError, match="inventory file not found"):
        reader.load(tmp_path / "none.yaml")
    with pytest.raises(UsageError, match="cannot be read"):
        reader.load(tmp_path)
    good.write_bytes(b"cluster: \xff\n")
    with pytest.raises(UsageError, match="not UTF-8"):
        reader.load(good)
