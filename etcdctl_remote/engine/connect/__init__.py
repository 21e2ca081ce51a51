"""What follows the login: finding the nodes' addresses, and refusing hosts that are not ours."""
