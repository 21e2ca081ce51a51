"""The observed state of hosts and members, and its diagnosis. Only reads."""
