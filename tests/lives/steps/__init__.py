"""All that can happen to a cluster: tasks, changes of the inventory, mishaps and interruptions.

A step gets a number, with which it picks its member, its value, or the point at which a run is killed.
"""

from . import interruptions, inventory  # noqa: F401 - they register their steps
from .mishaps import MISHAPS
from .registry import STEPS
from .tasks import second_address

__all__ = ["EXCUSED", "MISHAPS", "STEPS", "second_address"]

EXCUSED = {
    "attach": "it only writes a first inventory",
    "init": "it only writes a first inventory",
    "help": "it knows no cluster",
    "completion": "it knows no cluster",
    "salvage": "it knows no cluster; `recover` salvages with the same code",
    "maintain": "it runs the code of `backup`, `backup.prune`, `rotate-certs` and `status`, which all have steps",
    "promote": "it is for learners that were added by hand; `add-node` promotes with the same code",
    **dict.fromkeys(("lab.up", "lab.list", "lab.down"), "it is about hosts, not about their cluster"),
}
"""Tasks that neither a step nor a check runs, and why."""
