"""No value can add a line to a node's rendered files. A value that would is refused.

Hypothesis draws hostile texts from `untrusted_input`. Each is put into a unit, which `systemd.lines` parses as systemd
would. If the unit still has the same keys, the text has added no line. The *marker* is the JSON file on a host that
names its member (`Identity`).
"""

import json
import shlex
import subprocess
from collections.abc import Callable
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdctl_remote.desired.etcd import settings
from etcdctl_remote.desired.host import render, schedule, service
from etcdctl_remote.desired.host.build_host_spec import Membership, host_spec
from etcdctl_remote.desired.host.identity import Identity
from etcdctl_remote.desired.host.spec import Platform
from etcdctl_remote.desired.inventory import value_checks
from etcdctl_remote.desired.inventory.model import ClusterSpec, Version
from etcdctl_remote.desired.layout import Layout
from tests.unit import untrusted_input
from tests.unit.desired import systemd
from tests.unit.desired.inventories import fake_pki, parse_inventory

CLUSTER = parse_inventory()
UTF8_TEXT = untrusted_input.TEXT.filter(lambda text: "\ud800" not in text and "\udc80" not in text)
"""Untrusted texts without the two lone surrogates, which cannot be encoded as UTF-8."""


MEMBER = Membership("token-1", "existing", fake_pki())
"""A member that has run. Unlike a founding member's, its command line has no variable, so an injected one would show."""


def unit(cluster: ClusterSpec, membership: Membership = MEMBER) -> str:
    """Render the unit of the first node."""
    spec = host_spec(cluster, cluster.nodes[0], membership, Platform())
    return next(file.data.decode() for file in spec.files if file.path == Layout.UNIT)


def keys(text: str) -> list[tuple[str, str]]:
    """List the section and key of each line of a unit."""
    return [(section, key) for section, key, _ in systemd.lines(text)]


@untrusted_input.few_examples
@given(UTF8_TEXT)
def test_a_setting_stays_one_argument(text: str) -> None:
    # This setting takes free text. `check` returns the mistakes.
    allowed = not settings.check({"log-rotation-config-json": text}, CLUSTER.version)
    nodes = tuple(
        replace(node, settings={**node.settings, "log-rotation-config-json": text}) for node in CLUSTER.nodes
    )
    if not allowed:
        with pytest.raises(ValueError, match="control character"):
            unit(replace(CLUSTER, nodes=nodes))
        return
    rendered = unit(replace(CLUSTER, nodes=nodes))
    assert keys(rendered) == keys(unit(CLUSTER))
    (command,) = (value for _, key, value in systemd.lines(rendered) if key == "ExecStart")
    assert f"--log-rotation-config-json={text}" in systemd.arguments(command)


@untrusted_input.few_examples
@given(UTF8_TEXT)
def test_a_list_of_members_stays_one_argument(text: str) -> None:
    joining = Membership("token-1", "existing", fake_pki(), initial_cluster=f"{text}=https://10.0.0.1:2380")
    rendered, refusal = untrusted_input.result_or_refusal(lambda: unit(CLUSTER, joining), ValueError)
    if rendered is None:
        assert "control character" in refusal
        return
    assert keys(rendered) == keys(unit(CLUSTER))
    (command,) = (value for _, key, value in systemd.lines(rendered) if key == "ExecStart")
    assert f"--initial-cluster={joining.initial_cluster}" in systemd.arguments(command)


@untrusted_input.few_examples
@given(
    st.sampled_from(["Environment", "ReadWritePaths", "UnsetEnvironment", "Nice", "MemoryMax"]),
    UTF8_TEXT.filter(str.strip),
)
def test_an_option_of_the_unit_stays_one_line(key: str, text: str) -> None:
    if any(not mistake.warning for mistake in service.check({key: text})):  # the inventory refuses this text
        return
    plain = replace(CLUSTER, service=service.resolve({key: "x"}))
    cluster = replace(CLUSTER, service=service.resolve({key: text}))
    assert keys(unit(cluster)) == keys(unit(plain))


@pytest.mark.parametrize("text", ["A=b\\", "A=b\\\\\\"])
def test_service_option_ending_in_a_backslash_is_refused(text: str) -> None:
    """systemd joins a line that ends in a backslash with the one after it."""
    (mistake,) = service.check({"Environment": text})
    assert "ends in a backslash" in mistake.text
    assert service.check({"Environment": "A=b\\\\"}) == []  # two backslashes are one escaped backslash


VALUE_CHECKS: tuple[Callable[[str], str], ...] = (
    value_checks.check_name,
    value_checks.check_address,
    value_checks.check_advertised,
    value_checks.check_remote_path,
    value_checks.check_own_path,
    value_checks.check_log_file,
    value_checks.check_user,
)
"""The checks of all other interpolated values: in units, scripts, the environment and the timer."""


@pytest.mark.parametrize("check", VALUE_CHECKS, ids=lambda check: check.__name__)
@untrusted_input.few_examples
@given(UTF8_TEXT)
def test_other_accepted_values_need_no_shell_or_systemd_quoting(
    check: Callable[[str], str], text: str
) -> None:
    accepted = untrusted_input.parse_or_none(check, text)
    assert accepted is None or (shlex.quote(accepted) == accepted and "%" not in accepted)


CONTROL_CHARACTERS = [*untrusted_input.ENDS[:7], "\0", "\x7f", "\x1b"]
"""Seven ASCII line breaks, and NUL, DEL and ESC."""


@untrusted_input.few_examples
@given(st.text("a \"'%$", max_size=4), st.sampled_from(CONTROL_CHARACTERS))
def test_rendering_refuses_control_characters(text: str, control: str) -> None:
    with_control = f"{text}{control}{text}"
    plan = schedule.Schedule(tuple(node.name for node in CLUSTER.nodes))
    for cluster in (replace(CLUSTER, name=with_control), replace(CLUSTER, user=with_control)):
        with pytest.raises(ValueError, match="control character"):
            schedule.files(cluster, plan, "n1")
        with pytest.raises(ValueError, match="control character"):
            unit(cluster)


def test_wrapper_and_environment_file_are_valid_shell() -> None:
    for text in (render.etcdctl_sh(CLUSTER), render.etcdctl_env(CLUSTER, CLUSTER.nodes[0])):
        process = subprocess.run(["sh", "-n"], input=text.encode(), capture_output=True, check=False)
        assert (process.returncode, process.stderr) == (0, b"")


@untrusted_input.few_examples
@given(
    untrusted_input.damaged_json(Identity("demo", "ab12", "cd34", "n1").encode().decode())
    | untrusted_input.TEXT
)
def test_arbitrary_marker_text_is_refused_or_decodes_to_safe_values(text: str) -> None:
    identity = untrusted_input.parse_or_none(Identity.decode, text.encode("utf-8", "replace"))  # type: ignore[arg-type]
    if identity:
        # No field needs quoting in a shell.
        assert all(shlex.quote(word) == word for word in untrusted_input.texts_in(identity))
        assert int(identity.cluster_id, 16) < 1 << 64
        assert Identity.decode(identity.encode()) == identity
        assert json.loads(identity.encode())["name"] == identity.name


@pytest.mark.parametrize("text", untrusted_input.DEEP, ids=lambda text: text[:5])
def test_marker_beyond_the_limits_of_the_json_parser_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="not a member marker"):
        Identity.decode(f'{{"cluster": {text}'.encode())


def test_version_with_a_path_suffix_is_refused() -> None:
    """A release becomes part of paths."""
    assert untrusted_input.parse_or_none(Version.parse, "3.6.14/../../x") is None
