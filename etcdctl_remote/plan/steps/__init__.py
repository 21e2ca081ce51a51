"""The steps of plans. Each is one action on one host, and is safe to run twice."""
