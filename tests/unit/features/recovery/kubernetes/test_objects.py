"""What is read from Kubernetes' keys and values, also from malformed ones.

An object's key is `ROOT/RESOURCE/NAMESPACE/NAME`, without the namespace if it has none. RESOURCE has two words after
`services` or a dotted API group. A *place* is such a key, parsed. `Stored` builds an object as Kubernetes stores it, and
its `but` returns a changed copy.
"""

import json
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdctl_remote.features.recovery.kubernetes.objects import read_object
from etcdctl_remote.features.recovery.kubernetes.places import NamespaceKeys, place_of
from etcdctl_remote.observed.data.keys import KeyValue
from tests.simulation.kube_values import Stored, claim_and_volume, definition, service

SAMPLES = [
    Stored("Pod", "a", owners=(Stored("Job", "b"),), deleting=True, finalizers=("hold",)),
    Stored("Job", "a", body={"status": {"conditions": [{"type": "Failed", "status": "True"}]}}),
    Stored(
        "Namespace",
        "a",
        body={"status": {"conditions": [{"type": "AFailure", "status": "True", "message": "x"}]}},
    ),
    service("a", "10.96.0.9", 30001),
    *claim_and_volume("a"),
    definition(),
]
# The keys for random JSON: names that the reader looks for.
FIELDS = [
    "metadata",
    "uid",
    "ownerReferences",
    "name",
    "kind",
    "spec",
    "ports",
    "nodePort",
    "claimRef",
    "status",
    "conditions",
    "type",
    "versions",
]
JSON = st.recursive(
    st.none() | st.integers() | st.floats() | st.text(st.characters(), max_size=3),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.sampled_from(FIELDS), inner, max_size=4),
)


@pytest.mark.parametrize(
    ("key", "belongs"),
    [
        ("/registry/namespaces/shop", True),
        ("/registry/secrets/shop/a", True),
        ("/registry/services/specs/shop/a", True),
        ("/registry/example.com/widgets/shop/a", True),
        ("/kubernetes.io/namespaces/shop", True),
        ("/openshift.io/routes/shop/a", True),
        ("/registry/namespaces/shop2", False),
        ("/registry/secrets/shop2/a", False),
        ("/registry/secrets/other/shop", False),
        ("/registry/clusterroles/shop", False),
        ("/registry/example.com/tenants/shop", False),
        ("/registry/example.com/shop/a", False),
        ("/app/secrets/shop/a", False),
    ],
)
def test_only_the_position_puts_a_key_into_a_namespace(key, belongs):
    assert (key.encode() in NamespaceKeys(b"shop")) is belongs


@pytest.mark.parametrize("name", [b"specs", b"widgets"])
def test_a_namespace_may_have_the_name_of_a_resource(name):
    keys = (
        # In the first two keys, `specs` and `widgets` are the second word of the resource.
        b"/registry/services/specs/shop/a",
        b"/registry/example.com/widgets/a",
        b"/registry/pods/%s/a" % name,
    )
    assert [key in NamespaceKeys(name) for key in keys] == [False, False, True]


@given(st.lists(st.sampled_from([b"services", b"a.b", b"c", b"", b"\n"]), max_size=5))
def test_a_place_gives_its_key_back(parts):
    key = b"/".join((b"/registry", *parts))
    place = place_of(key)
    assert place is None or place.key == key


@pytest.mark.parametrize("sample", SAMPLES, ids=lambda sample: sample.kind)
def test_protobuf_and_json_say_the_same(sample):
    # The digest is left out of the comparison, because the two encodings have different bytes.
    from_protobuf = replace(read_object(sample.entry), digest=b"")
    from_json = replace(read_object(sample.but(as_json=True).entry), digest=b"")
    assert from_protobuf == from_json
    assert (from_protobuf.kind, from_protobuf.uid) == (sample.kind.encode(), sample.uid.encode())


def test_a_headless_service_has_no_address():
    assert read_object(service("a", "None").entry).addresses == ()


def test_an_encrypted_value_shows_only_the_name_of_its_key():
    parsed = read_object(SAMPLES[0].but(encrypted="key1").entry)
    assert (parsed.opaque, parsed.owners, parsed.encryption_key) == (True, (), b"aesgcm:v1:key1")


@given(st.sampled_from(SAMPLES), st.data())
def test_a_damaged_value_raises_nothing(sample, data):
    value = sample.value
    start = data.draw(st.integers(0, len(value)))
    inserted = data.draw(st.binary(max_size=12))
    removed = data.draw(st.integers(0, 99))
    damaged = value[:start] + inserted + value[start + removed :]
    assert isinstance(read_object(KeyValue(sample.key, damaged)).uid, bytes)


@given(st.sampled_from(SAMPLES), JSON, JSON)
def test_fields_of_the_wrong_type_raise_nothing(sample, owners, body):
    document = {"metadata": {"uid": "\ud800", "ownerReferences": owners}, "spec": body, "status": body}
    # The lone surrogate in the UID is replaced by a question mark.
    assert read_object(KeyValue(sample.key, json.dumps(document).encode())).uid == b"?"


@pytest.mark.parametrize(
    "value",
    [
        pytest.param(b"", id="empty"),
        pytest.param(b"k8s\0", id="only protobuf's prefix"),
        pytest.param(b"{", id="cut JSON"),
        pytest.param(b'{"a":' * 100_000, id="nested too deeply"),
        pytest.param(b'{"a": %s}' % (b"9" * 5000), id="number too long"),
    ],
)
def test_an_unreadable_value_is_an_opaque_object(value):
    assert read_object(KeyValue(b"/registry/pods/shop/a", value)).opaque
