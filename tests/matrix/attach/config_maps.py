"""ConfigMaps of the API server on a node, which show what Kubernetes finds in etcd."""

import json

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import applications

CURL = f"{applications.KUBECTL}/api/v1/namespaces/default/configmaps"
"""A command that lists them. Add `/NAME` for one of them, or `--json BODY` to create one."""
DATA = {"a": "kept"}


def create(node, name):
    body = json.dumps({"metadata": {"name": name}, "data": DATA})
    assert "resourceVersion" in execute(node, f'{CURL} --json "$1"', body)


def is_kept(node, name):
    return json.loads(execute(node, f"{CURL}/{name}"))["data"] == DATA
