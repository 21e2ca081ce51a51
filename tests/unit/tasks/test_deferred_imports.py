"""The daily tasks load their modules while the logins wait for the network."""

import json
import subprocess
import sys

import pytest

pytestmark = pytest.mark.slow

INVENTORY = """
cluster: demo
version: "3.6.18"
nodes:
  n1: {address: 10.0.0.1, host: 127.0.0.1}
"""
# Runs the program up to its logins, and prints the loaded modules before and after the work that it does meanwhile.
UNTIL_THE_LOGINS = """
import json, os, sys
from etcdctl_remote.program import main
from etcdctl_remote.remote.fleet import Fleet

def connect(cluster, *, meanwhile, **options):
    before = list(sys.modules)
    meanwhile()
    print(json.dumps([before, list(sys.modules)]), flush=True)
    os._exit(0)

Fleet.connect = connect
main()
"""


@pytest.mark.parametrize(
    ("task", "operation"),
    [
        ("health", "status.health"),
        ("status", "status.status"),
        ("deploy", "deploy.deploy"),
        ("restart", "deploy.restart"),
        ("rotate-certs", "certificates.rotate"),
    ],
)
def test_operation_is_loaded_during_the_logins_and_not_before(task, operation, tmp_path):
    (tmp_path / "inventory.yaml").write_text(INVENTORY)
    command = [sys.executable, "-c", UNTIL_THE_LOGINS, task]
    process = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)
    before, after = map(set, json.loads(process.stdout))
    loaded_meanwhile = after - before
    assert f"etcdctl_remote.features.{operation}" in loaded_meanwhile
    assert "etcdctl_remote.engine.session.session" in loaded_meanwhile
    # Tasks that only read load neither the templates nor gRPC.
    if operation.startswith("status."):
        assert not {"jinja2", "h2"} & after
