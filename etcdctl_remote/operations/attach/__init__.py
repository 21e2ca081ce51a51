"""Clusters that another tool runs: find their members, and observe them as all tasks need."""
