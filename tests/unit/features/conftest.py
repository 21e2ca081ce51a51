"""These tests run on the simulated cluster, or run scripts on this machine."""

from tests.simulation.fixtures import deploy_release, make_deployment, no_waiting, tmp_path
from tests.unit.scripts.programs import host

__all__ = ["deploy_release", "host", "make_deployment", "no_waiting", "tmp_path"]
