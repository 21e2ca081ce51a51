"""Whether this is a run of a CI job."""

import os


def is_ci() -> bool:
    """CI systems set the variable `CI`. By their custom, `CI=false` and `CI=0` mean the same as no variable."""
    return os.environ.get("CI", "").lower() not in ("", "0", "false")
