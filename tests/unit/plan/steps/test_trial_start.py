"""How a failed *trial start* is reported: a temporary etcd that tries new settings before any member is stopped.

The script exits with 1 if that etcd does not start. With the three other codes it runs, but a TLS handshake fails:
`CLIENTS` with a client, `MEMBERS` with a new member, and `OTHERS` with the running members.
"""

import pytest

from etcdctl_remote.errors import Refused
from etcdctl_remote.plan.steps.trial_start import CLIENTS, MEMBERS, OTHERS, TrialStart
from tests.simulation.fake_hosts import CannedHost, command_result

STEP = TrialStart(
    host="n1",
    version="3.7.1",
    user="etcd",
    unit="[Service]\n",
    release="/opt/etcd/v3.7.1",
    name="n1",
    address="10.0.0.1",
    words=("--x=1",),
)
NO_COMMON_CIPHER = (
    '{"level":"warn","msg":"rejected connection","error":"tls: no cipher suite supported by both"}\n'
)


@pytest.mark.parametrize(
    # The script's exit code and error output, and then parts of the expected message and hint.
    ("code", "text", "expected", "hint"),
    [
        (
            1,
            "flag provided but not defined: -x\nUsage:\n  etcd\n",
            "would not start: flag provided but",
            "remove `x` from `settings`",
        ),
        (
            CLIENTS,
            NO_COMMON_CIPHER,
            "would start, but no client could use it: tls: no cipher",
            "fix that under `settings`",
        ),
        (
            MEMBERS,
            NO_COMMON_CIPHER,
            "would start, but no member could connect: tls: no cipher",
            "fix that under `settings`",
        ),
        (
            OTHERS,
            NO_COMMON_CIPHER,
            "would start, but could not talk to the running members: tls",
            "deploy twice",
        ),
        (
            1,
            "Failed to set up mount namespacing: /srv/a: No such file or directory\n",
            "/srv/a: No such",
            "mount it",
        ),
    ],
)
def test_failed_trial_start_is_refused_with_etcds_message_and_a_hint(
    code: int, text: str, expected: str, hint: str
) -> None:
    with pytest.raises(Refused) as caught:
        STEP.run(
            CannedHost("n1", {"check that etcd": command_result(stderr=text, exit=code)}),
            lambda done, total: None,
        )  # type: ignore[arg-type]
    assert expected in caught.value.message
    assert caught.value.message.endswith("; nothing was stopped")
    assert hint in (caught.value.hint or "")
