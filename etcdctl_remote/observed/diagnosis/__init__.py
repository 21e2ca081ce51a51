"""Why a member is unhealthy or would not start, and what helps.

Start with `member_cause.py`.

Each rule yields a `Finding`, and `features/status/selection.py` chooses those that `status` shows.
"""
