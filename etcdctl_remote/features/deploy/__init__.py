"""A cluster's life cycle: init, check, deploy, start, stop, restart and destroy."""
