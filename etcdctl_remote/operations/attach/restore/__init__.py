"""`restore`, `restore --undo` and `recover` on a cluster that we do not manage."""
