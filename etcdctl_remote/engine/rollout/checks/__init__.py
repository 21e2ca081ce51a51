"""Reasons to refuse a change, found in one observation. Pure; `safety.py` says which apply to which change."""
