"""A plan, and its progress while it runs."""
