"""If a newer member passes a request on, etcd 3.4 stores an empty password, or crashes on `auth status`."""

from contextlib import nullcontext

import pytest

from etcdctl_remote.engine.session import observer
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.auth.admin import Admin, Change
from etcdctl_remote.features.status.etcdctl import run_etcdctl, split
from etcdctl_remote.observed.member.member_state import Served, Wire
from tests.simulation.fake_hosts import CannedHost, fake_session


@pytest.mark.parametrize(
    ("arguments", "own", "lowest", "is_sent"),
    [
        ("user passwd app", "3.5.30", "3.4.0", False),
        ("user add app:secret", "3.5.30", "3.4.0", False),
        ("user add app --no-password", "3.5.30", "3.4.0", True),
        ("user passwd app", "3.4.45", "3.4.0", True),
        ("user passwd app", "3.5.30", "3.5.0", True),
        ("auth status", "3.5.30", "3.4.0", False),
        ("auth status", "3.5.30", "3.5.0", True),
    ],
)
def test_etcdctl_sends_nothing_that_harms_an_old_member(monkeypatch, arguments, own, lowest, is_sent):
    wire = Wire(Served(), Served(), None, cluster_version=lowest, member_version=own)
    monkeypatch.setattr(observer, "probe_ports", lambda *_: wire)
    host = CannedHost("n1")
    with nullcontext() if is_sent else pytest.raises(Refused):
        run_etcdctl(fake_session(host), split(arguments), "n1", out=print, err=print)
    assert bool(host.asked) == is_sent


def test_only_passwords_wait_for_an_absent_old_member():
    admin = Admin("n1", connect=None, accounts=None, absent_old_members=lambda: ("n3",))
    assert admin.stages("Auth", [Change("add a role", (("/v3/auth/role/add", {"name": "app"}),))])
    with pytest.raises(Refused, match="n3"):
        admin.stages("Auth", [Change("add a user", (("/v3/auth/user/add", {"password": "x"}),))])
