"""How the results of `status` are shown."""
