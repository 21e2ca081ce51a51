"""An edit of an inventory changes only what was meant, and keeps every comment.

Each function of `editing` returns whether it changed the file. With `trial=True` it only checks that the edit would
work. The first tests let Hypothesis draw the layout of the file, and follow each comment by its tag.
"""

import itertools
import re
from collections.abc import Callable
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdctl_remote.desired.inventory import editing, reader
from etcdctl_remote.desired.inventory.model import ClusterSpec, Version
from etcdctl_remote.errors import Failed, UsageError
from tests.unit.desired.inventory.inventory_texts import addresses

EXAMPLE = Path(__file__).parents[4] / "docs/every-key.yaml"
COMMENT_TAG = re.compile(r"#c\d+")

Edit = Callable[[Path], bool]


@st.composite
def layouts(draw: st.DrawFn) -> tuple[str, list[str]]:
    """Draw an inventory in one of the usual layouts, and its node names. Each comment has a unique tag, such as `#c7`."""
    tag_numbers = itertools.count(1)

    def comment(lead: str = "  ") -> str:
        """Draw a comment, or nothing."""
        return f"{lead}#c{next(tag_numbers)} of old" if draw(st.booleans()) else ""

    def block(name: str, number: int) -> list[str]:
        """Draw the lines of node number `number` in YAML's block style."""
        quote = draw(st.sampled_from(["", "'", '"']))
        address = draw(st.sampled_from([f"10.0.0.{number}", f'"10.0.0.{number}"', f"'fd00::{number}'"]))
        comment_above = comment("  ")
        above = [comment_above] if comment_above else []
        # Only an address; a flow map on one line, and on two; a block with a list; a block with a nested map.
        forms = [
            [f"  {quote}{name}{quote}: {address}{comment()}"],
            [f"  {name}: {{address: {address}, names: [x{number}.example]}}{comment()}"],
            [f"  {name}: {{address: {address},{comment()}", f"    names: [x{number}.example]}}{comment()}"],
            [
                f"  {name}:{comment()}",
                f"    address: {address}{comment()}",
                f"    names:{comment()}",
                f"      - x{number}.example{comment()}",
                *filter(None, [comment("    ")]),  # perhaps a comment on a line of its own
            ],
            [f"  {name}:", f"    ssh:{comment()}", "      port: 22", f"    address: {address}{comment()}"],
        ]
        form = draw(st.sampled_from(forms))
        blank_lines = [""] * draw(st.integers(0, 1))
        return above + form + blank_lines

    def flow(names: list[str]) -> list[str]:
        """Draw the whole section `nodes` in YAML's flow style."""
        items = [f"{name}: 10.0.0.{number}" for number, name in enumerate(names, 1)]
        if draw(st.booleans()):
            return [f"nodes: {{{', '.join(items)}}}{comment()}"]
        lines = [f"  {item},{comment()}" for item in items[:-1]]
        last = f"  {items[-1]}{draw(st.sampled_from(['', ',']))}{comment()}"
        # The closing brace is on a line of its own, or follows the last node.
        end = [last, "}"] if draw(st.booleans()) else [f"  {items[-1]}}}"]
        return ["nodes: {", *lines, *end]

    names = [f"n{number}" for number in range(1, draw(st.integers(2, 5)) + 1)]
    body = [line for number, name in enumerate(names, 1) for line in block(name, number)]
    nodes = flow(names) if draw(st.booleans()) else [f"nodes:{comment()}", *body]
    version = draw(st.sampled_from(["3.6.14", '"3.6.14"', "'v3.6.14'"]))
    head = [f"#c{next(tag_numbers)} head", "cluster: demo", f"version: {version}{comment()}"]
    tail = ["", f"#c{next(tag_numbers)} tail", "ssh:", f"  user: ops{comment()}"]
    parts = [head, nodes, tail] if draw(st.booleans()) else [head, ["ssh: {user: ops}"], nodes]
    ending = draw(st.sampled_from(["\n", "\r\n"]))
    text = ending.join(line for part in parts for line in part)
    return text + draw(st.sampled_from(["", ending])), names


@pytest.fixture(scope="module")
def scratch(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the path of a file that each Hypothesis example overwrites."""
    return tmp_path_factory.mktemp("editing") / "inventory.yaml"


def apply_edit(path: Path, text: str, edit: Edit) -> tuple[ClusterSpec, ClusterSpec, str]:
    """Apply an edit, and return the cluster before it, the cluster after it, and the new text."""
    path.write_bytes(text.encode())
    before = reader.load(path)
    assert edit(path)
    return before, reader.load(path), path.read_bytes().decode()


@pytest.mark.slow
@given(layouts(), st.data())
def test_drop_node_removes_only_the_lines_of_that_node(
    scratch: Path, layout: tuple[str, list[str]], data: st.DataObject
) -> None:
    text, names = layout
    gone = data.draw(st.sampled_from(names))
    before, after, new_text = apply_edit(scratch, text, lambda path: editing.drop_node(path, gone))
    assert after.nodes == tuple(node for node in before.nodes if node.name != gone)

    # The remaining comments are old ones, in their old order.
    new_tags = COMMENT_TAG.findall(new_text)
    assert [tag for tag in COMMENT_TAG.findall(text) if tag in new_tags] == new_tags

    # In YAML's flow style, a node may share its line with other nodes or with the closing brace.
    shares_lines = "nodes: {n1" in text or "}" in text.splitlines()[-1]
    if not shares_lines:
        mentions_node = re.compile(rf"\b{gone}\b")
        lost = [line for line in text.splitlines() if line and line not in new_text.splitlines()]
        assert any(mentions_node.search(line) for line in lost)

        # The first line of every other node is still there, apart from its comment and a final comma or brace.
        other_nodes = [
            line
            for line in text.splitlines()
            if re.match(r" {2}['\"]?n\d", line) and not mentions_node.search(line)
        ]
        without_comments = [line.partition("#")[0].rstrip() for line in other_nodes]
        assert all(line.rstrip(",}") in new_text for line in without_comments)


@pytest.mark.slow
@given(layouts(), st.data())
def test_set_address_changes_exactly_one_line(
    scratch: Path, layout: tuple[str, list[str]], data: st.DataObject
) -> None:
    text, names = layout
    name = data.draw(st.sampled_from(names))
    before, after, new_text = apply_edit(
        scratch, text, lambda path: editing.set_address(path, name, "10.9.9.9")
    )
    assert addresses(after) == addresses(before) | {name: "10.9.9.9"}
    assert COMMENT_TAG.findall(new_text) == COMMENT_TAG.findall(text)
    assert len(new_text.splitlines()) == len(text.splitlines())
    changed = [old for old, new in zip(text.splitlines(), new_text.splitlines(), strict=True) if old != new]
    assert len(changed) == 1


@pytest.mark.slow
@given(layouts(), st.data())
def test_set_address_can_keep_the_old_address_as_a_name(
    scratch: Path, layout: tuple[str, list[str]], data: st.DataObject
) -> None:
    text, names = layout
    name = data.draw(st.sampled_from(names))
    extra_names = data.draw(st.sampled_from([["10.0.0.1"], ["db.example", "fd00::7"]]))
    before, after, new_text = apply_edit(
        scratch, text, lambda path: editing.set_address(path, name, "10.9.9.9", names=extra_names)
    )
    assert addresses(after) == addresses(before) | {name: "10.9.9.9"}
    assert {node.name: list(node.names) for node in after.nodes} == {
        node.name: extra_names if node.name == name else list(node.names) for node in before.nodes
    }
    assert COMMENT_TAG.findall(new_text) == COMMENT_TAG.findall(text)

    # Setting the old address with an empty list removes the names again.
    old = addresses(before)[name]
    _, restored, restored_text = apply_edit(
        scratch, new_text, lambda path: editing.set_address(path, name, old or "10.0.0.9", names=[])
    )
    assert not restored.node(name).names
    assert set(COMMENT_TAG.findall(restored_text)) <= set(COMMENT_TAG.findall(text))


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("n1: 10.0.0.1  # rack A\n", "n1: {address: 10.0.0.7, names: [10.0.0.1]}  # rack A\n"),
        (
            "n1: {address: 10.0.0.1, host: a}\n",
            "n1: {address: 10.0.0.7, names: [10.0.0.1], host: a}\n",
        ),
        (
            "n1:\n    names:\n      - db\n    address: 10.0.0.1\n",
            "n1:\n    names:\n      [10.0.0.1]\n    address: 10.0.0.7\n",
        ),
        ("n1:\n    address: 10.0.0.1\n", "n1:\n    address: 10.0.0.7\n    names: [10.0.0.1]\n"),
    ],
)
def test_names_are_written_on_one_line_after_the_address(
    write_inventory: Callable[[str], Path], before: str, after: str
) -> None:
    path = write_inventory(f"nodes:\n  {before}")
    head = path.read_text().removesuffix(before)
    assert editing.set_address(path, "n1", "10.0.0.7", names=["10.0.0.1"])
    assert path.read_text() == head + after
    assert not editing.set_address(path, "n1", "10.0.0.7", names=["10.0.0.1"])


@given(layouts(), st.data())
def test_line_of_finds_the_line_of_a_node(
    scratch: Path, layout: tuple[str, list[str]], data: st.DataObject
) -> None:
    text, names = layout
    name = data.draw(st.sampled_from(names))
    scratch.write_bytes(text.encode())
    file, _, line = editing.line_of(scratch, name).partition(":")
    assert file == scratch.name
    assert re.search(rf"\b{name}\b", text.splitlines()[int(line) - 1])
    # For a file that cannot be read, only its name is returned.
    assert editing.line_of(scratch.with_name("gone.yaml"), name) == "gone.yaml"


@given(layouts())
def test_set_version_keeps_the_quotes(scratch: Path, layout: tuple[str, list[str]]) -> None:
    text, _ = layout
    before, after, new_text = apply_edit(
        scratch, text, lambda path: editing.set_version(path, Version(3, 7, 1))
    )
    assert (str(after.version), addresses(after)) == ("3.7.1", addresses(before))
    assert new_text == re.sub(r"(version: ['\"]?)v?3[.]6[.]14", r"\g<1>3.7.1", text)


def test_editing_the_example_inventory_changes_only_the_target_lines(tmp_path: Path) -> None:
    path = tmp_path / "inventory.yaml"
    text = EXAMPLE.read_text().replace("192.0.2.", "10.0.0.")
    path.write_text(text)
    assert editing.drop_node(path, "kube-node2")
    start = text.index("  kube-node2:")
    end = text.index("\n  kube-node3:")
    assert path.read_text() == text[:start] + text[end:]

    assert editing.set_version(path, Version(3, 6, 13))
    assert path.read_text() == (text[:start] + text[end:]).replace('version: "3.6.18"', 'version: "3.6.13"')


def test_comments_on_lines_of_their_own_stay(write_inventory: Callable[[str], Path]) -> None:
    """The editor cannot know which node such a comment belongs to."""
    path = write_inventory(
        "nodes:\n  n1: 10.0.0.1\n  # n2: a slow disk\n  n2: 10.0.0.2  # rack B\n    # host: slow\n"
    )
    text = path.read_text()
    assert editing.drop_node(path, "n2")
    assert path.read_text() == text.replace("  n2: 10.0.0.2  # rack B\n", "")


def test_trial_edit_writes_nothing_and_reports_uneditable_lines(
    write_inventory: Callable[[str], Path],
) -> None:
    path = write_inventory(
        "nodes:\n  n1: {address: 10.0.0.1, ssh: &s {port: 22}}\n  n2: {address: 10.0.0.2, ssh: *s}\n"
    )
    inode = path.stat().st_ino
    assert editing.drop_node(path, "n2", trial=True)
    assert editing.set_address(path, "n1", "10.0.0.7", trial=True)
    with pytest.raises(Failed, match="cannot edit this line"):
        editing.drop_node(path, "n1", trial=True)  # n2 uses n1's anchor
    with pytest.raises(Failed, match="cannot edit this line"):
        editing.set_address(path, "n1", "10.0.0.2", trial=True)  # n2 has this address
    assert path.stat().st_ino == inode


# Each case has the `nodes` section, the edit, the line that the error names, and the reason that it gives.
UNEDITABLE: list[tuple[str, Edit, int, str]] = [
    # The only node cannot be dropped.
    ("nodes:\n  n1: 10.0.0.1\n", lambda path: editing.drop_node(path, "n1"), 4, "not be a valid inventory"),
    # n2 uses n1's anchor.
    (
        "nodes:\n  n1: {address: 10.0.0.1, ssh: &s {port: 22}}\n  n2: {address: 10.0.0.2, ssh: *s}\n",
        lambda path: editing.drop_node(path, "n1"),
        4,
        "not be a valid inventory",
    ),
    # n2 has an interface instead of an address.
    (
        "nodes:\n  n1: 10.0.0.1\n  n2: {interface: wg0, host: x}\n",
        lambda path: editing.set_address(path, "n2", "10.0.0.2"),
        5,
        "not make exactly the intended change",
    ),
    # There is no n3.
    (
        "nodes:\n  n1: 10.0.0.1\n",
        lambda path: editing.set_address(path, "n3", "10.0.0.3"),
        3,
        "not make exactly the intended change",
    ),
    # Replacing the list would lose its comment.
    (
        "nodes:\n  n1:\n    address: 10.0.0.1\n    names:\n      - a  # why\n      - b\n",
        lambda path: editing.set_address(path, "n1", "10.0.0.7", names=["10.0.0.1"]),
        4,
        "not make exactly the intended change",
    ),
    # n2 has that address.
    (
        "nodes:\n  n1: 10.0.0.1\n  n2: 10.0.0.2\n",
        lambda path: editing.set_address(path, "n1", "10.0.0.2"),
        4,
        "not be a valid inventory",
    ),
]


@pytest.mark.parametrize(("nodes", "edit", "line", "why"), UNEDITABLE)
def test_uneditable_line_is_named_and_the_file_is_unchanged(
    write_inventory: Callable[[str], Path], nodes: str, edit: Edit, line: int, why: str
) -> None:
    path = write_inventory(nodes)
    text = path.read_text()
    with pytest.raises(Failed) as caught:
        edit(path)
    assert caught.value.message.startswith(f"{path}:{line}: cannot edit this line")
    assert why in caught.value.message
    assert f"edit line {line} (`" in caught.value.hint
    assert path.read_text() == text
    assert [entry.name for entry in path.parent.iterdir()] == ["inventory.yaml"]


def test_set_version_fails_when_the_release_lacks_a_setting(write_inventory: Callable[[str], Path]) -> None:
    path = write_inventory("nodes:\n  n1: 10.0.0.1\n")
    path.write_text(path.read_text().replace("3.6.14", "3.5.33") + "settings: {enable-v2: true}\n")
    with pytest.raises(Failed, match="enable-v2"):
        editing.set_version(path, Version(3, 6, 14))
    assert "3.5.33" in path.read_text()


@pytest.mark.parametrize("trial", [True, False])
def test_a_version_that_cannot_be_changed_safely_is_left(
    write_inventory: Callable[[str], Path], trial: bool
) -> None:
    path = write_inventory("nodes:\n  n1: 10.0.0.1\n")
    text = path.read_text().replace("3.6.14", ">-\n  3.6.14")  # a folded scalar, on two lines
    path.write_text(text)
    with pytest.raises(Failed, match=rf"{path}:2: cannot edit this line"):
        editing.set_version(path, Version(3, 7, 1), trial=trial)
    assert path.read_text() == text


def test_editing_an_invalid_inventory_is_a_usage_error(write_inventory: Callable[[str], Path]) -> None:
    with pytest.raises(UsageError):
        editing.drop_node(write_inventory("nodes: 3\n"), "n1")
