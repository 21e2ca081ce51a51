"""Edit the inventory of a simulated site, and apply it as a CI job does."""

import json
import re
import shutil
from datetime import timedelta

from etcdctl_remote.pki.inspect import Leaf
from tests.cluster.folders import new_identity
from tests.simulation.accounts import keys_in
from tests.simulation.endings import node_line
from tests.simulation.machine import Machine

OLD = "3.5.37"
NEW = "3.6.18"


def add(site, *names):
    for name in names:
        site.world.machines.setdefault(name, Machine(name, f"https://10.0.0.{name[1:]}:2380"))
        site.edit("nodes:\n", f"nodes:\n{node_line(name)}")


def retire(site, *names):
    for name in names:
        site.edit(node_line(name), f"  {name}: {{address: 10.0.0.{name[1:]}, remove: true}}\n")


def change_everything(site):
    add(site, "n4")
    retire(site, "n3")
    site.edit(OLD, NEW)
    site.edit("nodes:\n", "settings: {log-level: warn}\nnodes:\n")


def deploy(site, flags="-y"):
    """Run `plan` and `deploy` as a CI job does. Return the plan, and the titles of the steps that ran."""
    inventory = (site.folder / "inventory.yaml").read_bytes()
    planned = site.run_as_script("plan")
    assert planned.code == 5, site.transcript[-1]
    title = planned.out.splitlines()[0]
    before = len(site.world.done)
    answer = site.run_as_script(f"deploy {flags}")
    assert answer.code == 0, site.transcript[-1]
    assert (answer.err.count(f"{title}\n"), answer.err.count("\n\n1. ")) == (1, 1), "one plan, one question"
    assert "unfinished" not in answer.err
    done = [f"{host}: {title}" for host, title in site.world.done[before:]]
    site.must("plan")
    assert (site.folder / "inventory.yaml").read_bytes() == inventory
    assert all("first" in keys_in(member.log) for member in site.world.members())
    return planned.out, done


def refusal(site, line="deploy -y", code=4):
    before = list(site.world.done)
    answer = site.run_as_script(line)
    assert answer.code == code, site.transcript[-1]
    assert [step for step in site.world.done[len(before) :] if "accepts its settings" not in step[1]] == []
    return re.sub(r" -i [^`]+", "", answer.err)


def versions(site):
    return {name: host.endpoint.version for name, host in site.world.observe().serving.items()}


def place(done, words):
    return next(index for index, step in enumerate(done) if words in step)


def make_due(monkeypatch):
    """Count the certificates that exist now as due."""
    monkeypatch.setattr(
        Leaf, "last_third", property(lambda leaf: timedelta(days=400 if lasts_a_year(leaf) else 1))
    )


def lasts_a_year(leaf):
    return leaf.not_after - leaf.not_before < timedelta(days=400)


def share(site):
    """Put the store into `pki.shared`, so that a new checkout can fetch it."""
    shared = {"at": "../shared", "recipients": [new_identity(site.folder)], "identity": "identity"}
    site.edit("nodes:\n", f"pki: {json.dumps({'shared': shared})}\nnodes:\n")
    site.must("deploy")


def inventory_of(site):
    return (site.folder / "inventory.yaml").read_text()


def check_out(site, inventory=None, *, keep_store=False):
    """Make the folder that of a new job: without a journal, and without a store unless the job unpacks one."""
    for journal in site.folder.glob("*.jsonl"):
        journal.unlink()
    if not keep_store:
        shutil.rmtree(site.folder / "certs", ignore_errors=True)
    if inventory:
        (site.folder / "inventory.yaml").write_text(inventory)
