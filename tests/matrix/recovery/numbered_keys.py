"""Numbered keys, whose count tells the copies of a cluster's data apart."""

from etcdctl_remote.features.lab.hosts import execute

# `power_damage.CHANGED_LOG` searches the log for "of-the-test".
_WRITE = 'for n in $(seq "$1" "$2"); do etcdctl.sh put "/key/$n" "value-$n-of-the-test"; done'


def write_keys(node, first, last):
    execute(node, _WRITE, str(first), str(last))


def count_keys(node):
    return execute(node, "etcdctl.sh get /key/ --prefix --keys-only").count("/key/")
