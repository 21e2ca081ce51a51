"""How the results of `certificates` are shown."""
