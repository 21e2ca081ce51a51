"""How a host is reached, from the inventory and from `ssh -G`'s answer."""

from pathlib import Path

import pytest
from pydantic import TypeAdapter

from etcdctl_remote.desired.inventory.model import SshSpec
from etcdctl_remote.desired.inventory.schema_types import Hop
from etcdctl_remote.errors import UsageError
from etcdctl_remote.remote import ssh_config
from etcdctl_remote.remote.ssh_config import endpoint, jump_host, jump_of, parse_answer, route

# What `ssh -G bastion` prints: the settings that the user's SSH configuration gives that host.
ANSWER = """\
host bastion
hostname 10.0.0.1
user ann
port 2222
identityfile ~/.ssh/id_ed25519
identityfile /keys/other
identitiesonly yes
identityagent none
proxyjump first,second
userknownhostsfile ~/.ssh/known_hosts /tmp/second
globalknownhostsfile /etc/ssh/ssh_known_hosts
hostkeyalias none
"""


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("bastion", (None, "bastion", None)),
        ("ann@bastion:2222", ("ann", "bastion", 2222)),
        ("ssh://ann@bastion:2222/", ("ann", "bastion", 2222)),
        ("ann@[fd00::1]:2222", ("ann", "fd00::1", 2222)),
        ("[fd00::1]", (None, "fd00::1", None)),
        ("fd00::1", (None, "fd00::1", None)),
        ("ann@corp@bastion", ("ann@corp", "bastion", None)),
        ("ann+otp@bastion", ("ann+otp", "bastion", None)),
        ("ann:etcd@bastion:2222", ("ann:etcd", "bastion", 2222)),
        ("gate+inner", (None, "gate+inner", None)),
    ],
)
def test_jump_host_is_parsed_in_every_openssh_form(
    text: str, expected: tuple[str | None, str, int | None]
) -> None:
    target = jump_host(text)
    assert (target.user, target.host, target.port) == expected


@pytest.mark.parametrize("text", ["ann@[fd00::1]", "ann@[fd00::1]:2222", "[fd00::1]", "bastion:2222"])
def test_a_hop_of_the_inventory_keeps_the_form_that_ssh_accepts(text: str) -> None:
    assert TypeAdapter(Hop).validate_python(text) == text


@pytest.mark.parametrize(
    "text", ["", "ann@", "-oProxyCommand=x", "ann@-x", "host:port", ":22", "host:99999", "host:0"]
)
def test_invalid_jump_host_is_refused(text: str) -> None:
    with pytest.raises(UsageError, match="not a valid jump host"):
        jump_host(text)


def test_ssh_config_supplies_values_missing_from_the_inventory() -> None:
    server = endpoint(SshSpec(), "bastion", parse_answer(ANSWER))
    assert str(server) == "ann@10.0.0.1:2222"
    assert server.identities == (Path("~/.ssh/id_ed25519").expanduser(), Path("/keys/other"))
    assert server.identities_only
    assert server.agent is None
    assert server.known_hosts[1:] == (Path("/tmp/second"), Path("/etc/ssh/ssh_known_hosts"))
    assert server.key_name == "[10.0.0.1]:2222"  # the host's name in known_hosts
    assert not server.accept_new
    assert server.ssh_command == "ssh -p 2222 ann@bastion"


def test_proxy_tokens_are_expanded_and_quotes_are_kept() -> None:
    """The tokens are those of ssh_config(5). `ssh -G` leaves tokens and quotes as they were written."""
    # %r is the user, %p the port, %n the name as given, %h the host name, and %% a percent sign.
    config = parse_answer('proxyjump %r@gate-%p,%n.gate\nproxycommand "my nc" %h "%%p"\nuser ann\nport 7\n')
    assert jump_of(config, "n1") == ("ann@gate-7", "n1.gate")
    assert endpoint(SshSpec(), "n1", config).proxy_command == '"my nc" n1 "%p"'


def test_inventory_overrides_the_ssh_config(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        ssh_config, "ask_openssh", lambda host, *_: parse_answer(ANSWER) if host == "bastion" else {}
    )
    spec = SshSpec(user="ops", port=22, key=Path("/k"), known_hosts=Path("/h"), jump=("gate",))
    ssh_route = route(spec, "bastion")
    assert str(ssh_route.target) == "ops@10.0.0.1:22"
    assert ssh_route.target.identities == (Path("/k"),)
    assert ssh_route.target.identities_only
    assert ssh_route.target.known_hosts == (Path("/h"), Path("/etc/ssh/ssh_known_hosts"))
    assert ssh_route.target.key_name == "10.0.0.1"


def test_jump_hosts_keep_their_own_user_and_also_try_our_key(monkeypatch: pytest.MonkeyPatch) -> None:
    """As in OpenSSH, the node's user does not apply to a jump host. The inventory's key is tried there first."""
    monkeypatch.setattr(ssh_config, "ask_openssh", lambda *_: {"user": ["me"], "identityfile": ["/own"]})
    ssh_route = route(SshSpec(user="ops", key=Path("/k"), jump=("gate", "ann@inner:7")), "n1")
    assert [str(hop) for hop in ssh_route.hops] == ["me@gate:22", "ann@inner:7"]
    assert ssh_route.hops[0].identities == (Path("/k"), Path("/own"))
    assert ssh_route.hops[0].inventory_key is None


def test_loop_of_jump_hosts_is_a_usage_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ssh_config, "ask_openssh", lambda *_: {"proxyjump": ["gate"]})
    with pytest.raises(UsageError, match="forms a loop"):
        route(SshSpec(), "n1")


def test_ipv6_is_shown_in_brackets() -> None:
    assert str(endpoint(SshSpec(user="ops"), "fd00::1", {})) == "ops@[fd00::1]:22"


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ("SSH_AUTH_SOCK", "/env"),
        ("$OTHER", "/other"),
        ("${OTHER}", "/other"),
        ("/path", "/path"),
        ("none", None),
    ],
)
def test_identity_agent_is_resolved_in_every_form(
    monkeypatch: pytest.MonkeyPatch, value: str, expected: str | None
) -> None:
    monkeypatch.setenv("SSH_AUTH_SOCK", "/env")
    monkeypatch.setenv("OTHER", "/other")
    assert ssh_config.agent_of({"identityagent": [value]}) == expected
    assert ssh_config.agent_of({}) == "/env"
