"""Why a member is unhealthy or would not start, and what helps. Start with `member.py`, or `advice.py` for `status`."""
