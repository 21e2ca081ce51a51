"""Steps in which the operator changes the inventory, and applies the change.

`registry.step` explains `needs` and `gives`, in which `!` means "not".
"""

from functools import partial

import pyrage

from tests.cluster import secrets

from .. import access
from .interruptions import kill
from .registry import STEPS, Step, step
from .tasks import add_spare


def _deploy(life, **sections):
    life.edit(**sections)
    life.run("deploy")


@step("deploy", gives="small-quota")
def quota(life, number):
    _deploy(life, settings={"quota-backend-bytes": (16 + number) << 20})  # MiB


@step("deploy")
def client_port(life, number):
    _deploy(life, ports={"client": 12379 + number})


@step("deploy", needs="!auth", gives="auth")
def auth_on(life, number):
    _deploy(life, auth=True)


@step("deploy", needs="auth", gives="!auth")
def auth_off(life, number):
    life.edit(auth=False)
    life.run(f"deploy {life.confirm} --allow lets-in")


@step("deploy", needs="!clients", gives="clients")
def declare_clients(life, number):
    _deploy(life, auth=life.inventory.get("auth", False), clients=access.usual_clients(life))


@step("deploy", needs="!guest", gives="guest")
def add_guest(life, number):
    life.edit(
        auth=life.inventory.get("auth", False), clients={"guest": access.client(life, prefix="/guest/")}
    )
    life.run(f"deploy {life.confirm} --allow lets-in")  # an earlier guest may have been revoked


@step("deploy certs.revoke", needs="guest !http", gives="!guest")
def revoke_guest(life, number):
    life.model.revoked.append(access.copy_delivered_files(life, "guest"))
    life.edit(clients={"guest": None})
    life.run(f"deploy {life.confirm} --allow locks-out")
    life.run("certs.revoke --name guest")


@step("deploy", needs="root", gives="!root")
def user_etcd(life, number):
    _deploy(life, user="etcd")


@step("deploy", needs="http", gives="!http")
def tls_on(life, number):
    _deploy(life, tls={"peers": "on", "clients": "both"})
    _deploy(life, tls={"clients": "on"})


@step("deploy", needs="!four !open")
def swap_node(life, number, **sections):
    """Add the spare host and mark a member for removal, in one `deploy`. From the number 5 on, a first run is killed.

    With an even number the marked entry stays in the inventory, where all later steps must ignore it.
    """
    old = life.member(number).name
    entry = life.inventory["nodes"][old]
    keys = entry if isinstance(entry, dict) else {"address": entry}
    add_spare(life)
    life.edit(nodes={old: keys | {"remove": True}}, **sections)
    inventory = life.here.inventory.read_bytes()
    if number >= 5:
        kill(life, 8 * (number - 4), "deploy")
    life.run("deploy")
    assert life.here.inventory.read_bytes() == inventory
    if number % 2:
        life.edit(nodes={old: None})


for _old, _new, _version in (("3.5", "3.6", "3.6.18"), ("3.6", "3.7", "3.7.5")):
    STEPS[f"swap-and-upgrade-{_new}"] = Step(
        partial(swap_node, version=_version),
        tasks=["deploy"],
        needs=[_old, "!four", "!open"],
        gives=[f"!{_old}", _new],
    )


@step("certs.init", needs="!encrypted-ca", gives="encrypted-ca")
def encrypt_ca(life, number):
    life.attempt("plan")
    key = {"protect": "age", "recipients": [life.recipient], "identity": f"{life.place}/identity"}
    secrets.register_opener(pyrage.x25519.Identity.from_str((life.place / "identity").read_text()))
    life.edit(pki={"ca_key": key})
    life.run("certs.init")
