"""Run the program with a wrong clock. The real clocks of this computer and the nodes do not change."""

import sys
from datetime import timedelta

from etcdctl_remote.features.lab.model import Lab

from . import drive

_WRONG = """
import datetime, sys, time
from etcdctl_remote.pki.authority import Authority
Authority.create("x", "ecdsa-p256", 1, datetime.datetime.now(datetime.UTC))  # cryptography remembers which class it is
right, real_time, off = datetime.datetime, time.time, datetime.timedelta(seconds={})

class AcceptsRealDatetimes(type):
    def __instancecheck__(cls, value):
        return isinstance(value, right)

class Wrong(right, metaclass=AcceptsRealDatetimes):
    @classmethod
    def now(cls, tz=None):
        return right.now(tz) + off

datetime.datetime, time.time = Wrong, lambda: real_time() + off.total_seconds()
for name, module in list(sys.modules.items()):
    if name.startswith("etcdctl_remote.") and getattr(module, "datetime", None) is right:
        module.datetime = Wrong
from etcdctl_remote.program import main
main()
"""


def run(lab: Lab, ahead: timedelta, *words: str) -> drive.Done:
    """Run one task with a clock that is `ahead` of the real one. The fork server has imported the whole program already."""
    return drive.run(lab, *words, program=(sys.executable, "-c", _WRONG.format(ahead.total_seconds())))
