"""The Invoke collection. Each task turns arguments into an operation, and its result into output and an exit code.

Everything heavy is imported inside the tasks, so that `--help` and completion stay fast.
"""

from __future__ import annotations

from invoke.collection import Collection

from . import (
    adoption,
    backups,
    certificates,
    completion,
    deploy,
    diagnosis,
    help,
    lab,
    members,
    overview,
    recovery,
    releases,
    rotate,
    status,
    upkeep,
)

namespace = Collection("etcdctl_remote")
for _subject in (deploy, adoption, status, diagnosis, overview, members, releases, rotate, recovery, upkeep):
    for _task in _subject.TASKS:
        namespace.add_task(_task)
namespace.add_task(help.help_, "help")
namespace.add_task(completion.completion)
for _subject in (upkeep, backups, certificates, lab):
    namespace.add_collection(_subject.namespace)
