"""The installation of a cluster that another tool runs."""
