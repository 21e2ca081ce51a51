"""The tasks of the fault matrix as data: their preparation, their command line, and how to undo them."""

import re
from collections.abc import Callable, Collection
from dataclasses import dataclass, replace
from itertools import count

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, each

from . import drive
from .killing import KILLED, PROGRAM_KILLED_AT

BASE_NODES = ("n1", "n2", "n3")
VERSION = "3.6.18"
NEXT_VERSION = "3.7.5"
MINOR_VERSION = VERSION.rpartition(".")[0]
AWAIT_ANSWER = """n=0; until systemctl is-active -q etcd && etcdctl.sh --command-timeout=2s endpoint health >/dev/null 2>&1
do n=$((n+1)); [ $n -lt 150 ] || exit 1; sleep 0.2; done"""
ADD_ADDRESS = """printf '%s\\n' '[Unit]' Before=etcd.service '[Service]' Type=oneshot RemainAfterExit=yes \
  "ExecStart=/bin/sh -c 'ip addr show to $1 | grep -q . || ip addr add $1/24 dev eth0'" \
  '[Install]' WantedBy=multi-user.target >/etc/systemd/system/lab-address.service
systemctl daemon-reload; systemctl enable -q --now lab-address"""
"""Adds an address to a node, also after each boot."""
REPLACE_ADDRESSES = """gateway=$(ip route show default | cut -d' ' -f3); old=$1; shift
ip addr del "$old/24" dev eth0; for each; do ip addr add "$each/24" dev eth0 2>/dev/null; done
[ -z "$gateway" ] || ip route replace default via "$gateway" """
"""Removes the first given address from a node and adds the others. Outgoing connections use the first of those."""


def do_nothing(lab: Lab) -> None:
    """Leave a lab as it is."""


@dataclass(frozen=True)
class Task:
    """A task on a cluster of three, with all that is needed to repeat it."""

    name: str
    words: tuple[str, ...]
    """The command line. `@` stands for the cluster's name, and `@220` for the third node's new address."""
    prepare: Callable[[Lab], None]
    """Gives the task something to do in a converged cluster."""
    step: str
    """Part of the title of the step in which a fault strikes, on that step's host."""
    restarts: int = 0
    """The maximum number of times that it restarts each member."""
    resumes: bool = True
    """Whether a second run does only what is left; otherwise it restarts every member again."""
    again: tuple[str, ...] = ()
    """The command line of the second run; empty if it is the same."""
    undo: Callable[[Lab], None] = do_nothing
    """Returns the cluster to the converged state that `prepare` started from."""
    down_node: str = "n2"
    """The node that is down at the start of "one other node down"."""
    subject: str = ""
    """The node that the task adds or moves. It need not serve until the task is done."""
    removed_node: str = ""
    """The node that the task removes. It need not serve either."""
    subject_starts: int = 0
    """How many more times the task starts `subject`."""
    version: str = VERSION
    """The version of etcd that must run before the task."""
    has_bare_quorum: bool = False
    """Whether only a bare quorum serves before the task, so that no further node may be down."""
    disturbs: bool = True
    """Whether applications may notice it, so that it has a canary."""
    assert_settled: Callable[[Lab], None] = drive.assert_converged
    """Asserts that nothing is left to do after it."""

    def command_line(self, lab: Lab, *, again: bool = False) -> tuple[str, ...]:
        """Return the command line with its placeholders filled in. With `again`, return that of the second run."""
        placeholders = {"@": lab.name, "@220": second_address(lab)}
        words = self.again if again and self.again else self.words
        return tuple(placeholders.get(word, word) for word in words)

    def __str__(self) -> str:
        return self.name


# -- who is a member -----------------------------------------------------------------------


def base(lab: Lab) -> Lab:
    """Return the lab with only its first three nodes."""
    return replace(lab, nodes=tuple(node for node in lab.nodes if node.name in BASE_NODES))


def inventory_lab(lab: Lab) -> Lab:
    """Return the lab with only the nodes that the inventory names now."""
    names = re.findall(r"^  (n\d+): ", lab.inventory.read_text(encoding="utf-8"), re.MULTILINE)
    return replace(lab, nodes=tuple(node for node in lab.nodes if node.name in names))


def list_only_base(lab: Lab) -> None:
    """Remove all but the first three nodes from the inventory."""
    lines = lab.inventory.read_text(encoding="utf-8").splitlines(keepends=True)
    text = "".join(line for line in lines if not re.match(r"  n[4-9]: ", line))
    lab.inventory.write_text(text, encoding="utf-8")


def add_to_inventory(lab: Lab, name: str) -> None:
    """Append a node to the inventory, unless it is there."""
    text = lab.inventory.read_text(encoding="utf-8")
    if f"\n  {name}: " not in text:
        *_, last = re.finditer(r"^  n\d+: .*\n", text, re.MULTILINE)
        line = f"  {name}: {lab.node(name).address}\n"
        lab.inventory.write_text(text[: last.end()] + line + text[last.end() :], encoding="utf-8")


def await_healthy(lab: Lab, but: Collection[str] = ()) -> None:
    """Wait until every member answers a linearizable read."""
    members = [node for node in inventory_lab(lab).nodes if node.name not in but]
    each(members, lambda node: execute(node, AWAIT_ANSWER))


def second_address(lab: Lab) -> str:
    """Return the second address of the third node, to which it moves."""
    return lab.node("n3").address.rpartition(".")[0] + ".220"


# -- before and after ----------------------------------------------------------------------

_SETTINGS = count(10001)


def change_a_setting(lab: Lab) -> None:
    """Give `deploy` something to do that restarts every member."""
    drive.edit(lab, settings=f"{{snapshot-count: {next(_SETTINGS)}}}")


WASTE_SPACE = """set -e; for n in 1 2 3; do
  head -c 1000000 /dev/urandom | base64 -w0 | etcdctl.sh put waste >/dev/null; done
etcdctl.sh del waste >/dev/null
etcdctl.sh compact --physical "$(etcdctl.sh get waste -w json | grep -o '"revision":[0-9]*' | cut -d: -f2)" >/dev/null"""


def leave_free_pages(lab: Lab) -> None:
    """Leave free pages in every database, so that `defrag` has something to do."""
    execute(lab.nodes[0], WASTE_SPACE)


def _list_fourth(lab: Lab) -> None:
    add_to_inventory(lab, "n4")


def _remove_fourth(lab: Lab) -> None:
    drive.must(lab, "remove-node", "--name", "n4", "-y", "--confirm", lab.name)


def _add_third_again(lab: Lab) -> None:
    add_to_inventory(lab, "n3")
    drive.must(lab, "add-node", "-y")


def _wipe_third(lab: Lab) -> None:
    execute(
        lab.node("n3"), "systemctl stop etcd; rm -rf /var/lib/etcd/*; rmdir /var/lib/etcd 2>/dev/null || :"
    )
    await_healthy(lab, but=["n3"])


def leave_learner(lab: Lab, name: str) -> None:
    """Leave a node as a running learner, by killing `add-node` after it has started etcd."""
    add_to_inventory(lab, name)
    done = drive.run(lab, "all", "start etcd", "after", "add-node", "-y", program=PROGRAM_KILLED_AT)
    assert done.code == KILLED, done
    await_healthy(lab, but=[name])


def _leave_fourth_as_learner(lab: Lab) -> None:
    leave_learner(lab, "n4")


def _replace_fourth_with_third(lab: Lab) -> None:
    add_to_inventory(lab, "n3")
    drive.must(lab, "replace-node", "--name", "n4", "--with", "n3", "-y")


def add_second_address(lab: Lab) -> None:
    """Give the third node its second address, and trust its host key there."""
    execute(lab.node("n3"), ADD_ADDRESS, second_address(lab))
    known_hosts = lab.known_hosts
    old = lab.node("n3").address
    new = second_address(lab)
    lines = known_hosts.read_text("utf-8").splitlines()
    lines += [line.replace(old, new) for line in lines if old in line.partition(" ")[0].split(",")]
    known_hosts.write_text("\n".join(dict.fromkeys(lines)) + "\n", "utf-8")


def _leave_first_address(lab: Lab) -> None:
    """Assert that nothing is left to do, before and after the old address is removed from the host and the inventory."""
    old = lab.node("n3").address
    new = second_address(lab)
    drive.assert_converged(lab)
    assert f"  n3: {{address: {new}, names: [{old}]}}\n" in lab.inventory.read_text(encoding="utf-8")
    execute(lab.node("n3"), REPLACE_ADDRESSES, old, new)
    drive.must(lab, "restart", "-y", "--node", "n3")
    await_healthy(lab)
    drive.edit_node(lab, "n3", new)
    drive.must(lab, "deploy", "-y")
    drive.assert_converged(lab)


def _return_to_first_address(lab: Lab) -> None:
    old = lab.node("n3").address
    new = second_address(lab)
    execute(lab.node("n3"), REPLACE_ADDRESSES, new, old, new)
    await_healthy(lab)
    drive.must(lab, "readdress", "-y", "--name", "n3", "--address", old)
    drive.assert_converged(lab)


def ensure_version(lab: Lab, version: str) -> None:
    """Upgrade or downgrade the cluster to a version, if needed. The order of `TASKS` makes that rare."""
    if f'version: "{version}"' not in lab.inventory.read_text(encoding="utf-8"):
        words = (
            ("upgrade", "--to", NEXT_VERSION)
            if version == NEXT_VERSION
            else ("downgrade", "--to", MINOR_VERSION)
        )
        drive.must(lab, *words, "-y")


THIRD = ("--name", "n3")
FOURTH = ("--name", "n4")
ROTATE = ("rotate-certs", "-y")
READDRESS_THIRD = ("readdress", *THIRD, "--address", "@220", "-y")
REMOVE_THIRD = ("remove-node", *THIRD, "-y", "--confirm", "@")
RESTART_STEP = "restart etcd"
TASKS = (
    Task("deploy", ("deploy", "-y"), change_a_setting, step=RESTART_STEP, restarts=1),
    Task("rotate-certs", (*ROTATE, "--force"), do_nothing, step="certificates", again=ROTATE, disturbs=False),
    Task("restart", ("restart", "-y"), do_nothing, step=RESTART_STEP, restarts=1, resumes=False),
    Task(
        "reboot",
        ("reboot", "--run", "sleep 1", "--within", "1m", "-y"),
        do_nothing,
        step="run your command",  # a step's title
        restarts=2,
        resumes=False,
    ),
    Task("upgrade", ("upgrade", "--to", NEXT_VERSION, "-y"), do_nothing, step=RESTART_STEP, restarts=1),
    Task(
        "downgrade",
        ("downgrade", "--to", MINOR_VERSION, "-y"),
        do_nothing,
        step=RESTART_STEP,
        restarts=1,
        version=NEXT_VERSION,
    ),
    Task("defrag", ("defrag", "--free", "1", "--size", "1", "-y"), leave_free_pages, step="defragment"),
    Task("move-leader", ("move-leader", "-y"), do_nothing, step="transfer leadership"),
    Task(
        "add-node",
        ("add-node", *FOURTH, "-y"),
        _list_fourth,
        step="start etcd",
        undo=_remove_fourth,
        subject="n4",
        subject_starts=1,
    ),
    Task(
        "promote",
        ("promote", *FOURTH, "-y"),
        _leave_fourth_as_learner,
        step="to a voter",  # a step's title
        undo=_remove_fourth,
        subject="n4",
    ),
    Task(
        "remove-node",
        REMOVE_THIRD,
        do_nothing,
        step="from the member list",  # a step's title
        undo=_add_third_again,
        removed_node="n3",
    ),
    Task(
        "replace-node",
        ("replace-node", *THIRD, "-y"),
        _wipe_third,
        step="start etcd",
        subject="n3",
        subject_starts=1,
        has_bare_quorum=True,
    ),
    Task(
        "replace-node --with",
        ("replace-node", *THIRD, "--with", "n4", "-y"),
        _list_fourth,
        step="start etcd",
        undo=_replace_fourth_with_third,
        subject="n4",
        removed_node="n3",
        subject_starts=1,
    ),
    Task(
        "readdress",
        READDRESS_THIRD,
        add_second_address,
        step=RESTART_STEP,
        restarts=1,
        undo=_return_to_first_address,
        subject="n3",
        assert_settled=_leave_first_address,
    ),
)
