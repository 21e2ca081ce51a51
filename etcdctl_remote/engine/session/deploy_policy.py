"""The policy of `deploy`, and that of `plan`, which shows what `deploy` would do."""

from dataclasses import replace

from ...values.ending import BY_DEPLOY
from .task_policy import ClientUpdate, TaskPolicy

DEPLOY = TaskPolicy(
    "deploy",
    clients=ClientUpdate(sets_auth=True, admits=True),
    sets_schedule=True,
    converges=True,
    sets_recipients=True,
    ends_rebuild=True,
    ending=BY_DEPLOY,
)
PLAN = replace(DEPLOY, task="plan", mode="read", needs_users=False)
