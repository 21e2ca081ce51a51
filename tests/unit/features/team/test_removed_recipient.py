"""The operator is told if a colleague who has left could still read secrets."""

from datetime import UTC, datetime
from types import SimpleNamespace

from etcdctl_remote.desired.inventory.summary import RECIPIENT
from etcdctl_remote.engine.session.exposed_cas import hashes, trusted_cas
from etcdctl_remote.features.team.ca_keys import exposed_by_replacement
from etcdctl_remote.features.team.inventory_check import Revert
from etcdctl_remote.observed.host.change_record import Author
from etcdctl_remote.pki import rotation
from tests.simulation.builders import desired_cluster


def test_an_old_inventory_that_lists_the_key_is_told_what_it_would_give_away():
    author = Author("run", "ann@laptop", "deploy", "2027-01-01T00:00:00Z")
    assert "ALL FUTURE SECRETS" in str(Revert(f"{RECIPIENT}bob", "listed", applied="", by=author))


def test_the_end_of_a_replacement_that_began_before_the_removal_claims_no_lockout(tmp_path):
    desired = desired_cluster(tmp_path)
    begun = ended = rotation.trust_both(desired.generation, desired.cluster, datetime.now(UTC))
    while ended.rotation:
        ended = rotation.next_ca_state(ended)
    record = SimpleNamespace(exposed=hashes(trusted_cas(begun)))
    assert "STILL HAS ACCESS" in str(exposed_by_replacement(begun, ended, record).note_texts)
