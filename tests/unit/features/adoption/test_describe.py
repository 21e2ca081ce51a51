"""The inventory that `adopt` writes runs each member exactly as it runs now.

`installation(N, **flags)` is a member nN at 10.0.0.N that another tool has installed; underscores in a flag stand for
dashes. `cluster_of` returns the inventory that `adopt` would write for such members.
"""

from pathlib import Path

import pytest
from hypothesis import given

from etcdctl_remote.desired.host.build_host_spec import Membership, flags
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.adoption.describe import describe
from etcdctl_remote.features.adoption.inventory_yaml import parse_described
from tests.unit import untrusted_input

from .installations import cluster_of, installation

ALWAYS_SET = ("initial-", "advertise-client-urls")  # prefixes of flags that our unit has in any case


def command_line(cluster, name="n1"):
    """Return the flags that our unit gives the member, without `ALWAYS_SET`. Each value is split into a set at commas."""
    unit_flags = flags(cluster, cluster.node(name), Membership("token", "existing", {}))
    return as_sets({key: value for key, value in unit_flags.items() if not key.startswith(ALWAYS_SET)})


def as_sets(flag_values):
    return {key: {*value.split(",")} for key, value in flag_values.items()}


@pytest.mark.parametrize("version", ["3.4.23", "3.5.37", "3.6.18", "3.7.5"])
@pytest.mark.parametrize(
    "their_flags",
    [
        pytest.param({}, id="no flags"),
        pytest.param(
            {"auto_compaction_retention": "8", "quota_backend_bytes": "0", "cors": "010"},
            id="values that look like numbers",
        ),
        pytest.param(
            {"listen_client_urls": "http://0.0.0.0:2379", "listen_peer_urls": "http://[::]:2380"},
            id="all addresses",
        ),
        pytest.param(
            {"listen_client_urls": "http://localhost:2379,http://10.0.0.1:2379,http://10.0.0.1:4001"},
            id="several client URLs",
        ),
        pytest.param(
            {"listen_metrics_urls": "http://10.0.0.1:2381,http://127.0.0.1:2381"}, id="metrics URLs"
        ),
    ],
)
def test_our_unit_has_the_same_flags_and_none_of_our_defaults(version, their_flags):
    member = installation(version=version, **their_flags)
    assert command_line(cluster_of(member)) == as_sets(member.flags)


def test_our_feature_gates_stay_off_beside_theirs():
    """Our unit would turn `CompactHashCheck` on, but the member runs without it."""
    member = installation(version="3.6.18", feature_gates="InitialCorruptCheck=true")
    assert command_line(cluster_of(member))["feature-gates"] == {
        "InitialCorruptCheck=true",
        "CompactHashCheck=false",
    }


def test_settings_that_differ_go_to_their_nodes():
    members = [installation(1, max_wals="7"), installation(2, auto_compaction_retention="1"), installation(3)]
    cluster = cluster_of(*members)
    assert [command_line(cluster, node.name) for node in cluster.nodes] == [
        as_sets(each.flags) for each in members
    ]


@pytest.mark.parametrize(
    ("advertised", "listens", "node"),
    [
        ("a.example.org", "10.0.0.1", {"address": "10.0.0.1", "advertise": "a.example.org"}),
        ("a.example.org", "0.0.0.0", {"address": "a.example.org"}),  # noqa: S104
        ("localhost", "localhost", {"address": "127.0.0.1", "advertise": "localhost"}),
    ],
)
def test_the_advertised_name_stays(advertised, listens, node):
    urls = {"listen_client_urls": f"http://{listens}:2379", "listen_peer_urls": f"http://{listens}:2380"}
    assert describe(installation(advertised=advertised, **urls))["nodes"] == {"n1": node}


@pytest.mark.parametrize(
    ("their_flags", "refusal"),
    [
        ({"name": "other"}, "another member answers"),
        ({"listen_client_urls": "http://127.0.0.1:2379"}, "does not listen on 10.0.0.1"),
        ({"listen_client_urls": "unix://socket:0"}, "not an http or https URL"),
        ({"listen_client_urls": "http://10.0.0.1:2379,https://10.0.0.1:2379"}, "just the scheme"),
    ],
)
def test_a_layout_that_an_inventory_cannot_express_is_refused(their_flags, refusal):
    with pytest.raises(ValueError, match=refusal):
        describe(installation(**their_flags))


@pytest.mark.parametrize("wal", ["/wal", "/var/lib/etcd/wal", "/var/lib/etcd-log", "/home/etcd/log"])
def test_a_wal_dir_is_kept_wherever_it_points(wal):
    assert cluster_of(installation(wal_dir=wal)).paths.wal == wal


def test_a_wal_dir_that_is_etcds_default_is_left_out():
    assert cluster_of(installation(wal_dir="/var/lib/etcd/member/wal")).paths.wal is None


@pytest.mark.parametrize(
    ("suites", "key"), [("RSA", "rsa-2048"), ("ECDSA", "ecdsa-p256"), ("RSA ECDSA", "ecdsa-p256")]
)
def test_the_key_fits_the_cipher_suites_unless_the_inventory_names_one(suites, key):
    names = ",".join(f"TLS_ECDHE_{kind}_WITH_AES_128_GCM_SHA256" for kind in suites.split())
    text = (
        f"cluster: prod\nversion: 3.6.18\nnodes: {{n1: 10.0.0.1}}\nsettings: {{cipher-suites: '{names}'}}\n"
    )
    assert cluster_of(installation(cipher_suites=names)).pki.key == key
    assert parse_described(text, Path("i")).pki.key == key

    named = parse_described(text + "pki: {key: ecdsa-p384}", Path("i"))
    # A key that the inventory names is kept. If there are only RSA suites, an ECDSA key gets a warning.
    assert any("TLS 1.2 cannot connect" in line for line in named.warnings) is (suites == "RSA")


def test_a_system_directory_as_data_directory_is_refused():
    """The adoption would give that directory to etcd's user."""
    with pytest.raises(Refused, match="/var/lib is a system directory"):
        cluster_of(installation(data_dir="/var/lib"))


@pytest.mark.slow
@untrusted_input.few_examples
@given(untrusted_input.TEXT.filter(lambda text: text and text.isprintable()))
def test_any_value_reaches_our_flags_unchanged_or_is_refused(value):
    try:
        cluster = cluster_of(installation(cors=value))
    except Refused as refusal:
        assert refusal.code == "not-adoptable"  # noqa: PT017
    else:
        assert cluster.nodes[0].settings["cors"] == value
