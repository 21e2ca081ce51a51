"""Why a member is unhealthy or would not start, and what helps.

Start with `member_cause.py`.

Each rule yields a `StatusFinding`. `select` drops what is dangerous or only a consequence, and never what concerns the
data.
"""
