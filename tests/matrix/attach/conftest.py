"""Three of kubeadm's members under real kubelets, with an API server on the first host."""

import pytest

from tests.cluster import adopting, kubelet


@pytest.fixture(scope="module")
def k8s(tmp_path_factory):
    with kubelet.lab(tmp_path_factory.mktemp("kubeadm"), size=3) as lab:
        kubelet.start_stacked(lab, "3.6.18")
        lab.inventory.unlink(missing_ok=True)
        print(adopting.attach(lab))
        yield lab
