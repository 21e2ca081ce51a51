"""The desired state: the inventory, and what follows from it for each host. Connects to nothing."""
