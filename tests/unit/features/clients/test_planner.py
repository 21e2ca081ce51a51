"""The order of changes to etcd's users. None may lock out a client whose host is still behind (has old credentials).

`planner.access` plans the changes that give access, and `planner.restrictions` those that take it away. `pg` is a
Patroni, which uses etcd's JSON gateway and so needs a password; `app` logs in by its certificate. In `DesiredClients`,
`auth=None` means that the task leaves auth as it is. `etcdctl-n9` is the user of a node n9, which is not in the
inventory.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.features.auth.admin import Admin
from etcdctl_remote.features.clients import planner
from etcdctl_remote.features.clients.desired import DesiredClients, with_logins
from etcdctl_remote.features.clients.notes import access_dangers
from etcdctl_remote.features.clients.state import ClientState, Place
from etcdctl_remote.observed.clients.accounts import MARK, Accounts
from etcdctl_remote.values.secret import Login, Secret
from tests.unit.desired.inventories import parse_inventory

CLUSTER = parse_inventory(
    extra="auth: true\nclients: {pg: {kind: patroni, hosts: [db1]}, app: {prefix: /app/}}\n"
)
LOGIN = Login("pg", Secret(b"old"))
DESIRED = DesiredClients(CLUSTER, generation=None, auth=True, logins={"pg": LOGIN}, nodes=("n1",))
PG = Place("pg", "db1")  # a client, and the host that has its files
APP = Place("app", "laptop")


def accounts(desired=DESIRED, *, enabled=True, **extra_users):
    """Return etcd's users and roles once `desired` is applied. `extra_users` has more users, each with its roles."""
    # The role MARK shows that we made a user.
    users = {each.user: frozenset({MARK, each.role}) for each in desired.accounts}
    roles = {each.role: each.permissions for each in desired.accounts} | {MARK: frozenset()}
    return Accounts(enabled, users | extra_users, roles, frozenset(desired.logins.values()))


def state_with(existing):
    """Return an observation in which etcd has these users and roles."""
    return ClientState(
        cluster_state=None, places={}, problems={}, admin=Admin("n1", connect=None, accounts=existing)
    )


def restriction_titles(desired, existing, *, behind=()):
    """Return the planned changes that take access away. `behind` has the places whose files are still old."""
    return [change.title for change in planner.restrictions(desired, state_with(existing), behind)]


def test_nothing_is_written_that_is_there_already():
    assert planner.access(DESIRED, state_with(accounts())) == []
    assert restriction_titles(DESIRED, accounts()) == []


def test_only_clients_of_the_gateway_get_a_password():
    assert list(with_logins(replace(DESIRED, logins={}), Accounts(), renew=False).logins) == ["pg"]


def test_auth_waits_for_a_client_that_lacks_its_password():
    off = accounts(enabled=False)
    assert restriction_titles(DESIRED, off, behind=(PG,)) == []
    assert (
        restriction_titles(DESIRED, off, behind=(APP,))
        == restriction_titles(DESIRED, off)
        == ["enable etcd's auth"]
    )


def test_after_a_restore_auth_waits_for_no_client():
    assert restriction_titles(
        replace(DESIRED, data_replaced=True), accounts(enabled=False), behind=(PG,)
    ) == ["enable etcd's auth"]


def test_the_old_user_stays_until_every_host_has_the_new_password():
    desired = with_logins(DESIRED, accounts(), renew=True)
    # A new password comes with a new user.
    assert desired.logins["pg"].user == "pg@2"
    assert desired.logins["pg"].password != LOGIN.password

    both = accounts(desired, pg=frozenset({MARK}))  # the new user pg@2, and the old user pg
    assert restriction_titles(desired, both, behind=(PG,)) == []
    assert restriction_titles(desired, both) == ["delete the user pg"]


def test_an_old_store_does_not_bring_an_old_password_back():
    """etcd has the user pg@2, but our store knows only pg. A third user is made, with a new password."""
    existing = accounts(replace(DESIRED, logins={"pg": Login("pg@2", Secret(b"new"))}))
    login = with_logins(DESIRED, existing, renew=False).logins["pg"]
    assert login.user == "pg@3"
    assert login.password != LOGIN.password


@pytest.mark.parametrize("auth", [True, False, None])
def test_users_and_roles_of_others_are_never_deleted(auth):
    existing = accounts(theirs=frozenset({"their-role"}), **{"etcdctl-n9": frozenset({"root"})})
    existing = replace(existing, roles={**existing.roles, "their-role": frozenset()})
    titles = restriction_titles(replace(DESIRED, auth=auth), existing)
    assert [title for title in titles if "their" in title or "n9" in title] == []
    assert bool(titles) == (auth is False)  # `auth: false` deletes our own users


def test_without_an_auth_setting_only_the_users_of_former_nodes_are_deleted():
    existing = accounts(**{"etcdctl-n9": frozenset({MARK, "root"}), "gone": frozenset({MARK})})
    desired = replace(DESIRED, auth=None)
    assert planner.access(desired, state_with(existing)) == []
    assert restriction_titles(desired, existing) == ["delete the user etcdctl-n9"]


def test_any_task_finishes_a_change_of_passwords_once_no_host_is_behind():
    desired = with_logins(DESIRED, accounts(), renew=True)
    both = accounts(desired, pg=frozenset({MARK}))
    later = replace(desired, auth=None)
    assert restriction_titles(later, both, behind=(PG,)) == []
    assert restriction_titles(later, both) == ["delete the user pg"]

    # A store that has only the old login deletes nothing.
    from_old_store = replace(later, logins=DESIRED.logins)
    assert restriction_titles(from_old_store, replace(both, logins=frozenset({LOGIN}))) == []


def with_client(client):
    """Return the desired state of an inventory with only this client. The store knows `app`."""
    cluster = parse_inventory(extra=f"auth: true\nclients: {{{client}}}\n")
    return replace(DESIRED, cluster=cluster, logins={}, certificates={"app": None})


@pytest.mark.parametrize(
    ("before", "after", "lost"),
    [
        ("app: {prefix: /app/}", "app: {prefix: /ap/}", "its write access to /app/"),
        ("app: {prefix: /app/}", "ap: {prefix: /app/}", "all its access"),
        ("app: {prefix: /app/}", "app: {prefix: /app/, access: read}", "its write access to /app/"),
        ("app: {prefix: '', access: read}", "app: {prefix: /app/}", "its read access to all keys"),
        ("app: {kind: apiserver}", "", "all its access"),
        ("app: {prefix: /app/}", "app: {prefix: /app/}", None),
        ("app: {prefix: /app/a/}", "app: {prefix: /app/}", None),
        ("app: {prefix: /app/}", "app: {prefix: ''}", None),
        ("app: {prefix: /app/, access: read}", "app: {prefix: /app/}", None),
        ("app: {prefix: /app/}", "app: {kind: apiserver}", None),
    ],
)
def test_only_an_edit_that_takes_access_away_is_a_danger(before, after, lost):
    dangers = access_dangers(with_client(after), accounts(with_client(before)))
    expected = [("locks-out", f"the client app loses {lost}")] if lost else []
    assert [(danger.code, danger) for danger in dangers] == expected


@pytest.mark.parametrize(("enabled", "codes"), [(True, ["lets-in"]), (False, [])])
def test_auth_false_is_a_danger_only_while_auth_is_on(enabled, codes):
    dangers = access_dangers(replace(DESIRED, auth=False), accounts(enabled=enabled))
    assert [danger.code for danger in dangers] == codes
