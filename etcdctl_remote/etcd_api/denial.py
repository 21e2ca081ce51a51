"""Recognise the errors with which etcd's auth denies a request."""

from __future__ import annotations

import re

DENIAL = re.compile(
    r"etcdserver: (user name not found|user name is empty|permission denied|authentication failed)"
)
"""What etcd's auth answers when a certificate's common name is not a user, the user lacks the role, or a login fails."""
