"""When another tool's certificate counts as expiring. It stands alone, because views must not load cryptography."""

from datetime import timedelta

EXPIRY_WINDOW = timedelta(days=30)
"""The cluster's owner may renew late, as kubeadm does with each upgrade."""
