"""One task for cron: back up, prune and renew what is due, and speak only if a person is needed.

Start with `maintain.py`. `due.py` says what is due, and `findings.py` what needs a person.
"""
