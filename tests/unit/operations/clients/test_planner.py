"""The order of the clients' part: no change in etcd may lock out a client that is still behind."""

from __future__ import annotations

from dataclasses import replace

import pytest

from etcdctl_remote.observed.clients.accounts import MARK, Accounts
from etcdctl_remote.operations.auth.admin import Admin
from etcdctl_remote.operations.clients import planner
from etcdctl_remote.operations.clients.desired import DesiredClients, with_logins
from etcdctl_remote.operations.clients.notes import _lost_access
from etcdctl_remote.operations.clients.state import ClientState, Place
from etcdctl_remote.values.secret import Login, Secret
from tests.unit.desired.inventories import parse_inventory

CLUSTER = parse_inventory(
    extra="auth: true\nclients: {pg: {kind: patroni, hosts: [db1]}, app: {prefix: /app/}}\n"
)
LOGIN = Login("pg", Secret(b"old"))
WANT = DesiredClients(CLUSTER, None, True, {"pg": LOGIN}, nodes=("n1",))
PG = Place("pg", "db1")
APP = Place("app", "laptop")


def accounts(want=WANT, *, enabled=True, **more):
    """What etcd holds once `want` is applied."""
    users = {each.user: frozenset({MARK, each.role}) for each in want.accounts}
    roles = {each.role: each.permissions for each in want.accounts} | {MARK: frozenset()}
    return Accounts(enabled, users | more, roles, frozenset(want.logins.values()))


def seen(has):
    return ClientState(None, {}, {}, Admin("n1", None, has))


def last(want, has, *behind):
    return [change.title for change in planner.restrictions(want, seen(has), behind)]


def test_nothing_is_written_that_is_there_already():
    assert (planner.access(WANT, seen(accounts())), last(WANT, accounts())) == ([], [])


def test_only_clients_of_the_gateway_get_a_password():
    assert list(with_logins(replace(WANT, logins={}), Accounts(), renew=False).logins) == ["pg"]


def test_auth_waits_for_a_client_that_lacks_its_password():
    off = accounts(enabled=False)
    assert last(WANT, off, PG) == []
    assert last(WANT, off, APP) == last(WANT, off) == ["enable etcd's auth"]


def test_after_a_restore_auth_waits_for_no_client():
    assert last(replace(WANT, was_on=True), accounts(enabled=False), PG) == ["enable etcd's auth"]


def test_the_old_user_stays_until_every_host_has_the_new_password():
    want = with_logins(WANT, accounts(), renew=True)
    assert (want.logins["pg"].user, want.logins["pg"].password == LOGIN.password) == ("pg@2", False)
    both = accounts(want, pg=frozenset({MARK}))
    assert (last(want, both, PG), last(want, both)) == ([], ["delete the user pg"])


def test_an_old_store_does_not_bring_an_old_password_back():
    has = accounts(replace(WANT, logins={"pg": Login("pg@2", Secret(b"new"))}))
    login = with_logins(WANT, has, renew=False).logins["pg"]
    assert (login.user, login.password == LOGIN.password) == ("pg@3", False)


@pytest.mark.parametrize("auth", [True, False, None])
def test_users_and_roles_of_others_are_never_deleted(auth):
    has = accounts(theirs=frozenset({"their-role"}), **{"etcdctl-n9": frozenset({"root"})})
    has = replace(has, roles={**has.roles, "their-role": frozenset()})
    titles = last(replace(WANT, auth=auth), has)
    assert [title for title in titles if "their" in title or "n9" in title] == []
    assert bool(titles) == (auth is False)


def test_without_the_key_only_the_users_of_former_nodes_go():
    has = accounts(**{"etcdctl-n9": frozenset({MARK, "root"}), "gone": frozenset({MARK})})
    want = replace(WANT, auth=None)
    assert (planner.access(want, seen(has)), last(want, has)) == ([], ["delete the user etcdctl-n9"])


def test_any_task_finishes_a_change_of_passwords_once_no_host_is_behind():
    want = with_logins(WANT, accounts(), renew=True)
    both = accounts(want, pg=frozenset({MARK}))
    later = replace(want, auth=None)
    assert (last(later, both, PG), last(later, both)) == ([], ["delete the user pg"])
    assert last(replace(later, logins=WANT.logins), replace(both, logins=frozenset({LOGIN}))) == [], (
        "an old store"
    )


@pytest.mark.parametrize("clients", ["{app: {prefix: /ap/}}", "{ap: {prefix: /app/}}"])
def test_a_typo_that_takes_access_away_is_said(clients):
    want = replace(WANT, cluster=parse_inventory(extra=f"auth: true\nclients: {clients}\n"))
    assert "the client app LOSES its access to /app/" in list(_lost_access(want, accounts()))
    assert list(_lost_access(WANT, accounts())) == []
