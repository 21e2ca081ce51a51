"""Users and roles are written to etcd and read back, on every release. Existing ones are never written again."""

from contextlib import closing

import pytest

from etcdctl_remote.etcd.api.gateway import STATUS, Denied, Token, to_base64
from etcdctl_remote.etcd.api.grpc import Grpc
from etcdctl_remote.features.auth import admin
from etcdctl_remote.features.auth.changes import DISABLE, ENABLE, Account, plan_deletions, plan_grants
from etcdctl_remote.observed.certificates.tls import HTTP2
from etcdctl_remote.observed.clients import accounts
from etcdctl_remote.observed.clients.accounts import MARK, READ, READWRITE, Permission
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.values.secret import Login, Secret
from tests.contract.tls_member import LoopbackHost, running_member
from tests.lab.archives import FOR_TESTS
from tests.waiting import PATIENCE

pytestmark = [pytest.mark.contract, pytest.mark.slow]

LOGIN = Login("app", Secret(b"its password"))
# `etcdctl-n1` is the name in n1's client certificate, which etcd takes for the user once auth is on.
ADMINS = [Account("root"), Account("etcdctl-n1")]


def app(access, *prefixes):
    """Return an application's account, whose one role has this access to the prefixes. `MARK` begins our roles' names."""
    permissions = frozenset(Permission.on_prefix(prefix, access) for prefix in prefixes)
    return Account("app", f"{MARK}.app", LOGIN.password, permissions)


@pytest.mark.parametrize("version", FOR_TESTS)
def test_accounts_are_created_narrowed_and_removed(programs, tmp_path, version):
    with running_member(programs(version), tmp_path, version) as etcd:
        session = etcd.session([])
        client_certificate = session.certs.load().credentials["n1", Kind.CLIENT]
        # This certificate names no etcd user, so only a login counts.
        nameless_certificate = session.certs.load().credentials["n1", Kind.SERVER]

        def connect():
            return admin.connect(session, "n1", admin.Caller(client_certificate))

        def read():
            with closing(connect()) as member:
                return accounts.read(member, [LOGIN])

        def apply(changes):
            stages = admin.Admin("n1", connect, read()).stages(title="", changes=changes)
            for step in stages[0].steps:
                step.run(LoopbackHost(), lambda done, total: None)

        def may_put(key):
            """Whether the application, logged in with its password, may write this key."""
            with closing(admin.connect(session, "n1", admin.Caller(nameless_certificate, LOGIN))) as member:
                try:
                    member.ask("/v3/kv/put", {"key": to_base64(key)})
                except Denied:
                    return False
            return True

        with closing(admin.connect_http_as_node(session, "n1")) as gateway:
            assert not accounts.auth_is_on(gateway)
        assert etcd.etcdctl("user", "add", "theirs:x")  # a user that we did not create

        # Create the accounts, and turn auth on.
        desired = [*ADMINS, app(READWRITE, "/a/", "/ü/")]
        apply([*plan_grants(desired, read()), ENABLE])
        assert (read().enabled, read().logins) == (True, {LOGIN})
        assert list(plan_grants(desired, read())) == []
        assert [may_put(key) for key in ("/a/x", "/ü/x")] == [True, True]
        assert [may_put(key) for key in ("/a0", "/a")] == [False, False]  # just outside the prefix

        # Narrow the application's access to reading.
        desired = [*ADMINS, app(READ, "/a/")]
        apply(plan_grants(desired, read()))
        assert (may_put("/a/x"), may_put("/ü/x")) == (False, False)
        assert list(plan_grants(desired, read())) == []

        # Turn auth off, and remove our accounts. The one that we did not create stays.
        apply([DISABLE, *plan_deletions(read().users, read(), kept_roles=())])
        remaining = read()
        assert remaining.enabled is False
        assert list(remaining.users) == ["theirs"]
        assert set(remaining.roles) - {"root"} == set()


@pytest.mark.parametrize("version", FOR_TESTS)
def test_asking_whether_auth_is_on_adds_nothing_to_the_log(programs, tmp_path, version):
    """During an upgrade, a member of 3.4 would crash on the entry that `auth status` adds."""
    with running_member(programs(version), tmp_path, version, "--bcrypt-cost=4") as etcd:
        session = etcd.session([])
        caller = admin.Caller(session.certs.load().credentials["n1", Kind.CLIENT])

        def ask():
            """Return the answer, and by how many entries the log has grown."""
            with closing(admin.connect(session, "n1", caller)) as member:
                before = member.ask(STATUS, {})["raftIndex"]
                is_on = accounts.auth_is_on(member)
                return is_on, member.ask(STATUS, {})["raftIndex"] - before

        for user in ("root", "etcdctl-n1"):
            assert etcd.etcdctl("user", "add", f"{user}:secret")
            assert etcd.etcdctl("user", "grant-role", user, "root")
        assert ask() == (False, 0)
        assert etcd.etcdctl("auth", "enable")
        assert ask() == (True, 0)


def test_token_from_before_a_restore_is_replaced(programs, tmp_path):
    """etcd waits for the raft index in a simple token, which a restored cluster has not reached.

    The request that times out makes us drop the token, so the next one logs in again.
    """
    with running_member(programs(FOR_TESTS[0]), tmp_path, FOR_TESTS[0], "--bcrypt-cost=4") as etcd:
        for words in ("user add root:secret", "user grant-role root root", "auth enable"):
            assert etcd.etcdctl(*words.split())
        token = Token(Login("root", Secret(b"secret")), "stale.999999")  # a simple token is TEXT.INDEX
        context = etcd.session([]).observer.tls_context("n1", HTTP2)

        def ask(wait):
            tunnel = LoopbackHost().dial("127.0.0.1", etcd.cluster.ports.client, PATIENCE)
            with closing(Grpc(tunnel, context, "127.0.0.1", wait, token)) as member:
                return member.ask("/v3/auth/user/list", {})

        with pytest.raises(TimeoutError):
            ask(wait=0.2)  # etcd waits for that index
        assert ask(wait=PATIENCE) == {"users": ["root"]}
