"""A lab's inventory names the cache of releases only if something has filled it."""

import yaml

from etcdctl_remote.features.lab import access, releases
from etcdctl_remote.features.lab.model import Lab, LabNode


def test_without_a_cached_release_deploy_downloads_the_official_one(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    lab = Lab("lab", tmp_path, "debian12", (LabNode("n1", "lab-n1", "10.0.0.1", None),))
    assert "release" not in yaml.safe_load(access.inventory(lab, "3.6.18"))

    (releases.cache() / "v3.6.18").mkdir(parents=True)
    (releases.cache() / "v3.6.18/etcd-v3.6.18-linux-amd64.tar.gz").touch()
    assert yaml.safe_load(access.inventory(lab, "3.6.18"))["release"] == {"archive": releases.pattern()}
