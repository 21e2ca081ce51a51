"""Each single difference between the desired and the observed state gives the one step that fixes it.

`files(desired, observed)` returns the steps for one host. *Rights* are a path's mode, owner and group.
"""

from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from etcdctl_remote.desired.host.spec import DirSpec, FileSpec, HostSpec, LinkSpec
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.state import HostState
from etcdctl_remote.plan.reconcile import files
from etcdctl_remote.plan.steps.node import InstallUnit, LoadUnit, WriteFiles
from etcdctl_remote.values.quantities import join_first
from etcdctl_remote.values.secret import Secret

ENV = FileSpec("/etc/etcd/etcdctl.env", b"A=1\nB=2\n", 0o640, group="etcd")
KEY = FileSpec("/etc/etcd/pki/g1/server.key", Secret(b"key material"), 0o640, group="etcd")
CRT = FileSpec("/etc/etcd/pki/g1/server.crt", b"certificate\n")
UNIT = FileSpec(Layout.UNIT, b"[Service]\nExecStart=etcd\n")
CONFIG = DirSpec("/etc/etcd", 0o750, "root", "etcd")
DATA = DirSpec("/var/lib/etcd", 0o700, "etcd", "etcd")
CURRENT = LinkSpec("/etc/etcd/pki/current", "g1")
DESIRED = HostSpec("n1", (CONFIG, DATA), (UNIT, ENV, KEY, CRT), (CURRENT,), "digest")
ENABLED_UNIT = UnitState(enabled="enabled")


def converged_host() -> HostState:
    """Return a host that is exactly in the desired state."""
    paths = {each.path: PathState("directory", each.mode, each.owner, each.group) for each in DESIRED.dirs}
    for file in DESIRED.files:
        # The text of keys and certificates is not observed, only their hash.
        text = None if file.secret or file.path.endswith(".crt") else file.data.decode()
        paths[file.path] = PathState("file", file.mode, file.owner, file.group, file.sha256, text)
    paths[CURRENT.path] = PathState("link", 0o777, "root", "root", target=CURRENT.target)
    return HostState("n1", paths=paths, unit=ENABLED_UNIT)


def host_with(path: str, **changes: object) -> HostState:
    """Return the desired host with one path changed."""
    state = converged_host()
    return replace(state, paths={**state.paths, path: replace(state.paths[path], **changes)})  # type: ignore[arg-type]


def host_without(path: str) -> HostState:
    """Return the desired host with one path missing."""
    state = converged_host()
    return replace(state, paths={name: seen for name, seen in state.paths.items() if name != path})


def test_kept_directory_is_created_but_its_rights_are_left_alone() -> None:
    log = DirSpec("/var/log/etcd", 0o750, "etcd", "etcd", keeps_permissions=True)
    desired = replace(DESIRED, dirs=(*DESIRED.dirs, log))
    state = converged_host()

    (step,) = files(desired, state)
    assert isinstance(step, WriteFiles)
    assert step.dirs == (log,)

    existing = {log.path: PathState("directory", 0o2755, "etcd", "adm")}
    assert files(desired, replace(state, paths={**state.paths, **existing})) == []

    # `stat` prints UNKNOWN for a deleted owner. A new user could get that ID, so these rights are not kept.
    existing = {log.path: PathState("directory", 0o750, "UNKNOWN", "UNKNOWN")}
    (step,) = files(desired, replace(state, paths={**state.paths, **existing}))
    assert isinstance(step, WriteFiles)
    assert step.dirs == (log,)


@pytest.mark.parametrize(
    # `foreign_entries` are what others keep in the directory. The group UNKNOWN was deleted.
    ("foreign_entries", "owner", "group", "is_left_alone"),
    [
        (("ssl",), "root", "root", True),
        ((), "root", "root", False),
        (("ssl",), "etcd", "etcd", False),
        (("ssl",), "root", "UNKNOWN", False),
    ],
)
def test_shared_directory_keeps_its_rights_only_if_safe_and_in_use(
    foreign_entries: tuple[str, ...], owner: str, group: str, is_left_alone: bool
) -> None:
    desired = replace(DESIRED, dirs=(replace(CONFIG, shared=True), DATA))
    steps = files(
        desired, host_with(CONFIG.path, mode=0o755, owner=owner, group=group, foreign_entries=foreign_entries)
    )
    assert (steps == []) is is_left_alone


def only_write_step(state: HostState) -> WriteFiles:
    """Assert that the only step is a `WriteFiles`, and return it."""
    (step,) = files(DESIRED, state)
    assert isinstance(step, WriteFiles)
    return step


def touched_by(step: WriteFiles) -> set[str]:
    """Every path that a step writes."""
    return {*(f.path for f in step.files), *(d.path for d in step.dirs), *(link.path for link in step.links)}


def test_no_difference_gives_no_step() -> None:
    assert files(DESIRED, converged_host()) == []


def test_unmanaged_paths_are_left_alone() -> None:
    state = converged_host()
    paths = {**state.paths, "/etc/etcd/notes": PathState("file", 0o777, "joe", "joe", "ff", "x")}
    assert files(DESIRED, replace(state, paths=paths)) == []


WRONG_RIGHTS = {"mode": 0o600, "owner": "joe", "group": "joe"}


@pytest.mark.parametrize("file", [ENV, KEY, CRT], ids=lambda file: file.path)
@pytest.mark.parametrize(
    "change", [{"sha256": "0" * 64}, {"sha256": None}, {"kind": "link"}, {"kind": "directory"}]
)
def test_other_content_writes_that_file_only(file: FileSpec, change: dict[str, object]) -> None:
    step = only_write_step(host_with(file.path, **change))
    assert (step.files, step.dirs, step.links) == ((file,), (), ())
    assert str(step) == f"write {file.path}"
    assert file.path in step.diff


@pytest.mark.parametrize("file", [ENV, KEY, CRT], ids=lambda file: file.path)
@pytest.mark.parametrize("aspect", WRONG_RIGHTS)
def test_other_rights_write_that_file_only(file: FileSpec, aspect: str) -> None:
    step = only_write_step(host_with(file.path, **{aspect: WRONG_RIGHTS[aspect]}))
    assert step.files == (file,)
    if not file.secret:
        desired_rights = f"{file.mode:04o} root:{file.group}"
        observed_rights = {
            "mode": f"0600 root:{file.group}",
            "owner": f"{file.mode:04o} joe:{file.group}",
            "group": f"{file.mode:04o} root:joe",
        }[aspect]
        assert step.diff == f"{file.path}: {observed_rights} → {desired_rights}"


@pytest.mark.parametrize("path", [ENV.path, KEY.path, CRT.path, CONFIG.path, DATA.path, CURRENT.path])
def test_missing_path_is_created(path: str) -> None:
    step = only_write_step(host_without(path))
    assert touched_by(step) == {path}
    assert path in step.diff


@pytest.mark.parametrize("directory", [CONFIG, DATA], ids=lambda each: each.path)
@pytest.mark.parametrize(
    "change", [*({aspect: WRONG_RIGHTS[aspect]} for aspect in WRONG_RIGHTS), {"kind": "file"}]
)
def test_directory_with_wrong_rights_is_fixed_alone(directory: DirSpec, change: dict[str, object]) -> None:
    step = only_write_step(host_with(directory.path, **change))
    assert (step.files, step.dirs, step.links) == ((), (directory,), ())
    assert step.diff == f"{directory.path}/: {directory.mode:04o} {directory.owner}:{directory.group}"


@pytest.mark.parametrize("change", [{"target": "g0"}, {"kind": "file", "target": None}])
def test_wrong_link_is_rewritten(change: dict[str, object]) -> None:
    step = only_write_step(host_with(CURRENT.path, **change))
    assert (step.files, step.dirs, step.links) == ((), (), (CURRENT,))
    assert step.diff.endswith("→ g1")


def test_the_rights_of_a_link_are_no_difference() -> None:
    assert files(DESIRED, host_with(CURRENT.path, owner="joe", mode=0o755)) == []


@pytest.mark.parametrize("change", [{"sha256": "0" * 64, "text": "[Service]\nNice=1\n"}, {"mode": 0o600}])
def test_another_unit_is_installed_alone(change: dict[str, object]) -> None:
    """The unit has a step of its own: it is linted first and read by systemd afterwards."""
    (step,) = files(DESIRED, host_with(Layout.UNIT, **change))
    assert isinstance(step, InstallUnit)
    assert step.unit == UNIT


def test_the_unit_goes_last() -> None:
    """The unit must never name a file that is not there yet."""
    write, install = files(DESIRED, HostState("n1"))
    assert isinstance(write, WriteFiles)
    assert isinstance(install, InstallUnit)
    assert UNIT not in write.files
    assert (write.dirs, write.links) == (DESIRED.dirs, DESIRED.links)


@pytest.mark.parametrize(
    "unit", [replace(ENABLED_UNIT, needs_reload=True), replace(ENABLED_UNIT, enabled="disabled")]
)
def test_unloaded_or_disabled_unit_is_loaded(unit: UnitState) -> None:
    assert files(DESIRED, replace(converged_host(), unit=unit)) == [LoadUnit("n1")]


def test_a_new_unit_is_loaded_once() -> None:
    state = replace(host_without(Layout.UNIT), unit=UnitState(needs_reload=True))
    (step,) = files(DESIRED, state)
    assert isinstance(step, InstallUnit)


def test_changed_text_file_gets_a_unified_diff() -> None:
    step = only_write_step(host_with(ENV.path, sha256="0" * 64, text="A=1\nB=3\n"))
    assert step.diff.splitlines() == [
        "--- /etc/etcd/etcdctl.env", "+++ /etc/etcd/etcdctl.env", "@@ -1,2 +1,2 @@", " A=1", "-B=3", "+B=2",
    ]  # fmt: skip


def test_diff_says_when_only_line_endings_differ() -> None:
    for text in ("A=1\nB=2", "A=1\r\nB=2\r\n"):
        step = only_write_step(host_with(ENV.path, sha256="0" * 64, text=text))
        assert step.diff == "/etc/etcd/etcdctl.env: 0640 root:etcd (only line endings differ)"


def test_title_lists_three_paths_and_counts_the_rest() -> None:
    assert join_first(["/a", "/b"], 3) == "/a, /b"
    assert join_first(["/a", "/b", "/c", "/d", "/e"], 3) == "/a, /b, /c and 2 more"


# Any set of changed fields for one path. In the test below, None stands for a missing path.
ASPECTS = st.fixed_dictionaries(
    {},
    optional={
        "mode": st.sampled_from([0o600, 0o777]),
        "owner": st.sampled_from(["joe", "root"]),
        "group": st.sampled_from(["joe", "etcd", "root"]),
        "sha256": st.sampled_from([None, "0" * 64]),
        "kind": st.sampled_from(["file", "link", "directory", "other"]),
        "target": st.sampled_from([None, "g0", "g1"]),
    },
)


@given(st.dictionaries(st.sampled_from(sorted(converged_host().paths)), st.none() | ASPECTS))
@settings(deadline=None, max_examples=150)
def test_any_mix_of_differences_is_fixed_in_one_pass(changes: dict[str, dict[str, object] | None]) -> None:
    state = converged_host()
    paths = dict(state.paths)
    for path, change in changes.items():
        if change is None:
            del paths[path]
        else:
            paths[path] = replace(paths[path], **change)  # type: ignore[arg-type]

    touched: set[str] = set()
    for step in files(DESIRED, replace(state, paths=paths)):
        if isinstance(step, WriteFiles):
            touched |= touched_by(step)
        elif isinstance(step, InstallUnit):
            touched.add(step.unit.path)
    assert touched <= set(changes)

    # With the touched paths repaired, nothing is left to do.
    desired_paths = converged_host().paths
    repaired = {**paths, **{path: desired_paths[path] for path in touched}}
    assert files(DESIRED, replace(state, paths=repaired)) == []
