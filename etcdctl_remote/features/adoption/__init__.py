"""Take over a cluster that another tool installed: look at it, take over, undo, finish."""
