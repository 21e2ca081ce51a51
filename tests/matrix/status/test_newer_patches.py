"""`versions` on real nodes, with a release site on loopback."""

import pytest

from etcdctl_remote.desired.etcd import versions
from tests.cluster import drive
from tests.lab.archives import archive_name
from tests.lab.fixture_types import NEWEST
from tests.unit.mirror import Mirror, serve

pytestmark = pytest.mark.cluster


def test_versions_reports_newer_patches_and_works_without_the_site(lab_factory: drive.Factory) -> None:
    lab = lab_factory(nodes=1)
    newer = f"3.6.{versions.newest('3.6').patch + 1}"
    # The lab's inventory names a local archive, so at first there is no site to ask.
    assert "release.archive" in drive.document(lab, "versions")["published"]["error"]

    # A patch exists if the site has its SHA256SUMS. No archive is downloaded, so the hashes here are made up.
    site = Mirror({f"/v{newer}/SHA256SUMS": f"{'0' * 64}  etcd-v{newer}-linux-amd64.tar.gz\n".encode()})
    with serve(site) as server:
        try:
            drive.edit(lab, release=f"{{url: {site.url}, sha256: {{{archive_name(NEWEST)}: {'a' * 64}}}}}")
            published = drive.document(lab, "versions")["published"]
            done = drive.must(lab, "versions")
        finally:
            server.shutdown()
    assert published == {"url": site.url, "newer": {"3.6": newer}, "error": ""}
    assert list(drive.lines_with(done.out, site.url, newer))

    # The site is gone now.
    assert "Connection refused" in drive.must(lab, "versions").out  # the system's words
