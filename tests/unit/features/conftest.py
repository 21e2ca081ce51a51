"""These tests run on the simulated cluster."""

from tests.simulation.fixtures import deploy_release, make_deployment, no_waiting, tmp_path

__all__ = ["deploy_release", "make_deployment", "no_waiting", "tmp_path"]
