"""Reports on a cluster (status, health, members, alarms, versions, logs), and running etcdctl."""
