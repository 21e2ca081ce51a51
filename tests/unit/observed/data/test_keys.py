"""The number of keys per page adapts to the size of the values."""

from base64 import b64decode

from etcdctl_remote.observed.data import keys
from etcdctl_remote.observed.data.keys import Selection, to_base64


class Member:
    """A member that answers range requests, and records the limit of each."""

    def __init__(self, values):
        self.values = values
        self.limits = []

    def ask(self, path, body):
        limit = body["limit"]
        self.limits.append(limit)
        remaining = [key for key in self.values if key >= b64decode(body["key"])]
        page = [{"key": to_base64(key), "value": to_base64(self.values[key])} for key in remaining[:limit]]
        return {"kvs": page, "more": len(remaining) > limit}


def test_pages_shrink_for_large_values_and_grow_again(monkeypatch):
    monkeypatch.setattr(keys, "PAGE_BYTES", 1000)
    sizes = [400] * 17 + [5000] + [1] * 150
    member = Member({b"/%03d" % number: bytes(size) for number, size in enumerate(sizes)})
    assert [len(each.value) for each in keys.read(member, Selection((b"/",)))] == sizes
    # The first page has 16 keys. Each later limit is 1000 bytes divided by the last page's largest entry, kept within
    # 1 to 100. So values of 400 bytes give 2, the value of 5000 bytes gives 1, and values of 1 byte give 100.
    assert member.limits == [16, 2, 1, 100, 100]
