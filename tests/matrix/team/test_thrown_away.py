"""Each task runs from a new checkout with `CI=true`, and the hosts are reinstalled. Nothing is lost in silence."""

import pytest
import yaml

from tests import exit_codes
from tests.cluster import drive
from tests.cluster.ci_job import Repository
from tests.lab import faults

pytestmark = pytest.mark.cluster


def test_a_job_founds_no_cluster_that_nobody_meant(lab_factory, tmp_path, monkeypatch):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    repository = Repository.create(lab, tmp_path)
    monkeypatch.setenv("CI", "true")

    def job(line, code=0, **sections):
        """Run a task on a commit with these sections."""
        repository.commits.append(yaml.safe_dump(repository.inventory | sections))
        return drive.ends(repository.checkout(), code, *line.split()).json()

    def refusal(line="deploy --yes", **sections):
        with drive.assert_untouched(lab):
            return job(line, exit_codes.REFUSED, **sections)["error_code"]

    assert refusal(pki={}) == "loses-store"
    job("deploy --yes")
    drive.put(node, "precious", "kept")
    assert "no-backup" in [finding["code"] for finding in job("maintain -y", exit_codes.FAILED)["findings"]]
    nas = {"to": [str(tmp_path / "nas")]}
    job("maintain -y", backup=nas)

    faults.reset(lab)
    assert refusal() == "starts-empty", "the shared store alone shows it"
    assert refusal(f"deploy --confirm {lab.name} --allow loses-store", backup=nas, pki={}) == "starts-empty"
    repository.inventory["backup"] = nas
    newest = max((tmp_path / "shared").iterdir())
    repository.commit()
    operator = repository.checkout()
    drive.must(operator, "certs.restore", "--from", str(newest), "--identity", str(tmp_path / "identity"))
    drive.must(operator, "restore", "--from", "latest", "--confirm", lab.name)
    assert drive.get(node, "precious") == "kept"

    job(f"destroy --confirm {lab.name}")
    assert job("deploy --dry-run")["allow"] == []
    job("destroy --undo -y")
    assert drive.get(node, "precious") == "kept"
    assert sorted(mark.suffix for mark in (tmp_path / "nas").glob("*Z.*ed")) == [".destroyed", ".revived"]
    job(f"destroy --confirm {lab.name}")
    job("deploy --yes")
    assert drive.get(node, "precious") == ""
    assert job("status")["state"] == "healthy"
