"""An inventory with an example address is refused when it is read, so no task can connect to that address."""

import os
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.reader import ExampleInventory
from etcdctl_remote.features.status.overview import inventories
from tests.unit.program import ROOT

UNEDITED = (ROOT / "inventory.yaml").read_text("utf-8")
EDITED = UNEDITED.replace("192.0.2.", "10.0.0.")


@pytest.fixture(autouse=True)
def here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def load(text):
    Path("inventory.yaml").write_text(text, "utf-8")
    return reader.load(Path("inventory.yaml"))


def refusal(text):
    with pytest.raises(ExampleInventory) as caught:
        load(text)
    return caught.value


def test_the_unedited_inventory_is_refused_with_what_to_edit():
    error = refusal(UNEDITED)
    assert error.exit_code == 2
    assert error.message == (
        "inventory.yaml still has example addresses: n1 (192.0.2.101), n2 (192.0.2.102), n3 (192.0.2.103)"
    )
    assert error.hint.startswith("edit inventory.yaml: write your own hosts' addresses under `nodes`.")


def test_a_copy_of_the_example_with_every_key_is_refused():
    assert "kube-node3 (192.0.2.103)" in refusal((ROOT / "docs/every-key.yaml").read_text("utf-8")).message


@pytest.mark.parametrize(
    "node",
    [
        "192.0.2.103",
        "{address: 192.0.2.103, host: db3}",
        "{address: 10.0.0.103, host: 192.0.2.103}",
        "{address: 10.0.0.103, advertise: 192.0.2.103}",
    ],
)
def test_one_forgotten_address_is_refused(node):
    assert refusal(EDITED.replace("10.0.0.103", node)).message.endswith("addresses: n3 (192.0.2.103)")


def test_other_addresses_of_the_range_are_accepted():
    assert load(UNEDITED.replace("192.0.2.10", "192.0.2.1")).nodes[0].address == "192.0.2.11"


def test_the_refusal_points_to_a_lab_in_the_folder():
    Path(".lab/demo").mkdir(parents=True)
    Path(".lab/demo/inventory.yaml").write_text(EDITED)
    assert refusal(UNEDITED).hint.endswith("with -i .lab/demo/inventory.yaml")


def test_an_example_from_a_pipe_is_refused():
    reading, writing = os.pipe()
    os.write(writing, UNEDITED.encode())
    os.close(writing)
    with pytest.raises(ExampleInventory):
        reader.load(Path(f"/dev/fd/{reading}"))
    os.close(reading)


def test_overview_leaves_an_example_out():
    Path("inventory.yaml").write_text(UNEDITED)
    Path("staging.yaml").write_text(EDITED)
    assert list(inventories(Path())) == [Path("staging.yaml")]
