"""An operator deployed with a released version, and continues with this checkout.

The fixture `former` installs the released version that the test's parameter names. Only the latest runs on nodes here.
`tests/matrix/deploy/test_released.py` has every version, with exit codes and backups.
`test_released_unfinished.py` beside it has the other changes that can be left unfinished.
"""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from tests import released
from tests.cluster import compatibility, drive, folders
from tests.cluster.compatibility import MAIN

pytestmark = pytest.mark.cluster

OLDEST, *_, LATEST = released.COMMITS
# A program that prints the path of the package, and each flag as [task, flag, type].
LIST_FLAGS = """
import json, etcdctl_remote
from etcdctl_remote.tasks import namespace
flags = [
    [name, flag, argument.kind.__name__]
    for context in namespace.to_contexts()
    for name in (context.name, *context.aliases)
    for argument in context.args.values()
    for flag in argument.names
]
print(json.dumps({"package": etcdctl_remote.__file__, "flags": flags}))
"""


@pytest.mark.parametrize("former", [OLDEST, LATEST], indirect=True)
def test_every_task_flag_and_key_is_still_offered(former: released.Installed) -> None:
    pythons = (former.python, (sys.executable,))  # the released version's, and this checkout's
    before, after = (json_from_python(python, "-c", LIST_FLAGS) for python in pythons)
    assert not Path(before["package"]).is_relative_to(drive.ROOT)  # it really is the released code
    assert ["deploy", "y", "bool"] in before["flags"]
    assert [flag for flag in before["flags"] if flag not in after["flags"]] == []

    # The same for the keys of the inventory.
    old_keys, new_keys = (
        schema_keys(json_from_python(python, *MAIN, "init", "--schema")) for python in pythons
    )
    assert "nodes" in old_keys
    assert old_keys - new_keys == set()


@pytest.mark.preinstalled
@pytest.mark.parametrize("former", [LATEST], indirect=True)
def test_cluster_deployed_by_the_released_commit_needs_no_restart(
    lab_factory: drive.Factory, former: released.Installed, tmp_path: Path
) -> None:
    lab3 = lab_factory(version=compatibility.ETCD)
    compatibility.share_store(lab3, tmp_path)
    drive.must(lab3, "deploy", "-y", program=compatibility.program(former))
    drive.must(lab3, "backup", program=compatibility.program(former))
    documents = compatibility.documents(lab3, former)  # the JSON of the released version, by task

    # A new laptop has to fetch the shared store, which has the key that signed the backup.
    # Its folder is a copy without the certificate store and the journal.
    laptop = folders.copy(lab3, tmp_path / "laptop", "certs", "*.jsonl")
    assert drive.document(laptop, "status")["last_change"] == documents["status"]["last_change"]
    (manifest,) = laptop.state.glob("backups/**/*.db.json")
    assert json.loads(manifest.read_text())["format"] == 3  # the format of a backup with a test restore
    assert "cannot verify" not in drive.must(laptop, "backup.list", "--check").out

    compatibility.deploy_without_restart(lab3, former, tmp_path)
    compatibility.assert_fields_remain(lab3, documents)


@pytest.mark.preinstalled
@pytest.mark.parametrize("former", [LATEST], indirect=True)
def test_restore_and_replacement_that_the_released_commit_left_unfinished_are_finished(lab3, former):
    program = compatibility.program(former)
    confirm = ("--confirm", lab3.name)
    drive.must(lab3, "deploy", "-y", program=program)
    drive.put(lab3.nodes[0], "precious", "kept")
    backup = drive.must(lab3, "backup", "--no-drill", "-o", "json", program=program).json()
    assert backup["format"] == 4  # without a test restore, the manifest has a key count, which needs format 4
    listed = compatibility.listed_backups(lab3)[backup["name"]]
    assert (listed["keys"], listed["doubt"]) == (1, None)  # this checkout reads and trusts it
    drive.put(lab3.nodes[0], "precious", "later")

    # The released version is killed in a restore, and this checkout finishes it.
    restore = ("restore", "--from", backup["name"], *confirm)
    compatibility.kill_after(lab3, former, compatibility.MOVED_ASIDE, *restore)
    assert "restore-unfinished" in compatibility.advice_codes(lab3)
    drive.must(lab3, *restore)

    # The same for the replacement of a member.
    replacement = ("replace-node", "--name", "n3", *confirm)
    compatibility.kill_after(lab3, former, compatibility.STARTED, *replacement)
    compatibility.await_learner(lab3, "n3")
    members = compatibility.member_ids(lab3)
    assert "member-change-unfinished" in compatibility.advice_codes(lab3)
    drive.must(lab3, *replacement)
    assert compatibility.member_ids(lab3) == members  # the learner was kept, and not added again
    compatibility.assert_finished(lab3, "kept")


def json_from_python(python: Sequence[str], *words: str) -> Any:
    """Run Python, and read the JSON that it prints."""
    return json.loads(
        subprocess.run([*python, *words], cwd=drive.ROOT, capture_output=True, check=True).stdout
    )


def schema_keys(schema: Any) -> set[str]:
    """List the keys that an inventory's JSON schema allows, each prefixed with its section."""
    sections = {"": schema, **{f"{name}.": section for name, section in schema["$defs"].items()}}
    return {name + key for name, section in sections.items() for key in section.get("properties", ())}
