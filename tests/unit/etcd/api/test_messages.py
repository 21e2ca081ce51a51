"""A member's gRPC response is untrusted: any bytes decode to an answer or raise ValueError.

`protobuf` reads and writes fields by their numbers. `METHODS` has the fields of the `request` and the `answer` of each
call, by which `encode` and `decode` translate between names and numbers.
"""

from contextlib import suppress

from hypothesis import given
from hypothesis import strategies as st

from etcdctl_remote.etcd.api import protobuf
from etcdctl_remote.etcd.api.messages import METHODS, decode, encode
from etcdctl_remote.values.secret import Secret


@given(st.dictionaries(st.integers(1, 1000), st.integers(0, 2**64 - 1) | st.binary()))
def test_fields_are_read_as_they_were_written(values):
    assert dict(protobuf.fields(protobuf.message(values))) == values


@given(st.sampled_from(list(METHODS.values())), st.binary(max_size=200))
def test_any_bytes_give_only_known_fields_or_a_value_error(method, data):
    with suppress(ValueError):
        assert decode(method.answer, data).keys() <= method.answer.keys()


def test_a_request_has_the_bytes_that_protobuf_specifies():
    body = {"name": "a", "password": Secret(b"bc"), "options": {"no_password": True}}
    # Each field is a tag, a length, and the content.
    name = b"\x0a\x01a"
    password = b"\x12\x02bc"
    options = b"\x1a\x02\x08\x01"  # a nested message whose field 1 is true
    assert encode(METHODS["/v3/auth/user/add"].request, body) == name + password + options
