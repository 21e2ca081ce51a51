"""The Invoke collection. Each task turns arguments into an operation, and its result into output and an exit code.

Everything heavy is imported inside the tasks, so that `--help` and completion stay fast.
"""

from invoke.collection import Collection

from .collection import all_tasks


def __getattr__(name: str) -> Collection:
    """Offer all tasks as `namespace`, which users import in their `tasks.py`. Their command lines are checked too."""
    if name == "namespace":
        from .whole_line.executor import use_under_invoke

        use_under_invoke()
        return all_tasks()
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
