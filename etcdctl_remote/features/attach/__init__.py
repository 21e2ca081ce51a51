"""The task `attach`: write the inventory of a cluster that another tool keeps running."""
