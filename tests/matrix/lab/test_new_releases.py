"""`make versions`, with Go's own client and a module proxy in a folder."""

import json
import os
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

from etcdctl_remote.desired.etcd import versions
from etcdctl_remote.errors import Failed
from tests.lab.archives import find_go

MODULE = "go.etcd.io/etcd/server/v3"
SCRIPT = Path(__file__).parents[3] / "scripts/versions.py"
# Pieces of Go source, as etcd's embed/config.go defines flags and feature gates.
NAME_FLAG = 'fs.StringVar(&cfg.Name, "name", cfg.Name, "Name of this member.")\n'
OLD_FLAG = 'fs.BoolVar(&cfg.Old, "old", false, "Goes away.")\n'
NEW_FLAG_AND_GATE = (
    'fs.Var(\n\tflags.NewURLs("", ""),\n\t"new-urls",\n\t"Arrives.",\n)\nFast featuregate.Feature = "Fast"\n'
)


def run_versions_script(folder: Path, sources: dict[str, str]) -> str:
    """Publish a release for each version in `sources`, with that text as its config.go. Return the script's output."""
    module_folder = folder / "proxy" / MODULE / "@v"
    module_folder.mkdir(parents=True)
    (module_folder / "list").write_text("".join(f"v{version}\n" for version in sources))
    for version, source in sources.items():
        (module_folder / f"v{version}.info").write_text(json.dumps({"Version": f"v{version}"}))
        (module_folder / f"v{version}.mod").write_text(f"module {MODULE}\n")
        with zipfile.ZipFile(module_folder / f"v{version}.zip", "w") as archive:
            archive.writestr(f"{MODULE}@v{version}/embed/config.go", source)
    go = {"GOPROXY": (folder / "proxy").as_uri(), "GOSUMDB": "off", "GOMODCACHE": str(folder / "cache")}
    # Go's cache is read-only by default, and pytest could not remove it.
    env = os.environ | go | {"GOFLAGS": "-modcacherw"}
    return subprocess.run(
        [sys.executable, SCRIPT], env=env, capture_output=True, text=True, check=True
    ).stdout


def test_new_releases_are_listed_with_the_flags_that_changed(tmp_path: Path) -> None:
    try:
        find_go()
    except Failed as error:
        pytest.skip(error.message)
    newest = versions.newest()
    next_patch = f"{newest.minor_version}.{newest.patch + 1}"
    next_minor = f"3.{newest.minor + 1}.0-rc.0"

    assert "no release has appeared" in run_versions_script(tmp_path / "quiet", {str(newest): NAME_FLAG})

    output = run_versions_script(
        tmp_path / "news",
        {
            str(newest): NAME_FLAG + OLD_FLAG,
            next_patch: NAME_FLAG + OLD_FLAG,
            next_minor: NAME_FLAG + NEW_FLAG_AND_GATE,
        },
    )
    assert f"{next_patch}\n  added since {newest}: no flag\n  removed since {newest}: no flag\n" in output
    assert (
        f"{next_minor}\n  added since {newest}: --new-urls, gate Fast\n  removed since {newest}: --old\n"
        in output
    )
