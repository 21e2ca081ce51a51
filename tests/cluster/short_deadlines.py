"""Run the program with short deadlines: `python -m tests.cluster.short_deadlines TASK …`.

Under a lasting fault, a task waits up to five minutes for a member. It then does the same as after a short wait.
"""

import sys
from dataclasses import replace

from etcdctl_remote.plan import execute
from etcdctl_remote.program import main

PROGRAM = (sys.executable, "-m", "tests.cluster.short_deadlines")
LONGEST_WAIT = 25.0
"""Seconds. A node of the lab reboots in about ten."""


def shorten_deadlines():
    wait = execute.Executor._wait

    def wait_briefly(executor, gate, stage, *others, **options):
        shortened = replace(stage, deadline=min(stage.deadline, LONGEST_WAIT))
        return wait(executor, gate, shortened, *others, **options)

    execute.Executor._wait = wait_briefly
    execute.TRANSIENT = LONGEST_WAIT


if __name__ == "__main__":
    shorten_deadlines()
    sys.argv[0] = "etcdctl-remote"
    main()
