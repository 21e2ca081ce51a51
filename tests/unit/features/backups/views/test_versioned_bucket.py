"""Pruning a bucket that keeps old versions only hides backups."""

from datetime import timedelta

import pytest

from etcdctl_remote.features.backups.list import Listings, StoreListing
from etcdctl_remote.features.backups.prune import PruneResult
from etcdctl_remote.features.backups.stored.retention import Decision
from etcdctl_remote.features.backups.views.backup_list import BackupsView, prune_result
from tests.unit.features.backups.stored.manifests import NOW, manifest


@pytest.mark.parametrize("versioned", [True, False])
def test_the_question_and_the_result_say_that_no_space_is_freed(versioned):
    place = StoreListing("s3://bucket", verdicts=(Decision(manifest(), ()),), versioned=versioned)
    report = Listings("demo", NOW, timedelta(days=1), (place,))
    question = BackupsView(report, only_to_delete=True).text(lambda text, style: text)
    result, _ = prune_result(report, PruneResult(((place.url, manifest()),), ()), dry_run=False)
    assert ["frees no space" in text for text in (question, result)] == [versioned, versioned]
