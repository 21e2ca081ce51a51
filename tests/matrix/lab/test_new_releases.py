"""`make versions`, with Go's own client and a module proxy in a folder."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

from etcdctl_remote.desired.etcd import versions
from etcdctl_remote.errors import Failed
from etcdctl_remote.lab.releases import need_go

MODULE = "go.etcd.io/etcd/server/v3"
SCRIPT = Path(__file__).parents[3] / "scripts/versions.py"
NAME = 'fs.StringVar(&cfg.Name, "name", cfg.Name, "Name of this member.")\n'
OLD = 'fs.BoolVar(&cfg.Old, "old", false, "Goes away.")\n'
NEW = (
    'fs.Var(\n\tflags.NewURLs("", ""),\n\t"new-urls",\n\t"Arrives.",\n)\nFast featuregate.Feature = "Fast"\n'
)


def report(folder: Path, sources: dict[str, str]) -> str:
    """Publish releases with these definitions of flags, and run the script."""
    place = folder / "proxy" / MODULE / "@v"
    place.mkdir(parents=True)
    (place / "list").write_text("".join(f"v{version}\n" for version in sources))
    for version, source in sources.items():
        (place / f"v{version}.info").write_text(json.dumps({"Version": f"v{version}"}))
        (place / f"v{version}.mod").write_text(f"module {MODULE}\n")
        with zipfile.ZipFile(place / f"v{version}.zip", "w") as archive:
            archive.writestr(f"{MODULE}@v{version}/embed/config.go", source)
    go = {"GOPROXY": (folder / "proxy").as_uri(), "GOSUMDB": "off", "GOMODCACHE": str(folder / "cache")}
    env = os.environ | go | {"GOFLAGS": "-modcacherw"}
    return subprocess.run(
        [sys.executable, SCRIPT], env=env, capture_output=True, text=True, check=True
    ).stdout


def test_new_releases_are_listed_with_the_flags_that_changed(tmp_path: Path) -> None:
    try:
        need_go()
    except Failed as error:
        pytest.skip(error.message)
    known = versions.newest()
    patch = f"{known.line}.{known.patch + 1}"
    minor = f"3.{known.minor + 1}.0-rc.0"
    assert "no release has appeared" in report(tmp_path / "quiet", {str(known): NAME})
    said = report(tmp_path / "news", {str(known): NAME + OLD, patch: NAME + OLD, minor: NAME + NEW})
    assert f"{patch}\n  added since {known}: no flag\n  removed since {known}: no flag\n" in said
    assert f"{minor}\n  added since {known}: --new-urls, gate Fast\n  removed since {known}: --old\n" in said
