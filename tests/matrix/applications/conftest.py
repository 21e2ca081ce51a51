"""A hand-made cluster, with Patroni and kube-apiserver on a fourth host."""

import pytest

from etcdctl_remote.features.lab.nodes import Shape
from tests.cluster import applications
from tests.lab import archives
from tests.lab.fixture_types import NEWEST
from tests.matrix.applications.real_programs import remove_programs
from tests.matrix.mistakes.hand_made import hand_made


@pytest.fixture(scope="module")
def installed_cluster(lab_for_module):
    lab = lab_for_module(Shape(nodes=4, os="debian12"), NEWEST)
    with (
        applications.install_programs(lab, lab.nodes[-1], newest=True),
        hand_made(lab, archives.ensure) as cluster,
    ):
        yield cluster


@pytest.fixture
def cluster(installed_cluster):
    yield installed_cluster
    remove_programs(installed_cluster.client)
