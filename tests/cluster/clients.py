"""Check clients that write during a rotation: which writes were lost, and which members accept them."""

import http.client
import ssl
import time
from collections.abc import Mapping
from contextlib import AbstractContextManager
from pathlib import Path

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab
from tests.lab.writer import PAUSE, Client, WriteLog, equip, give_ca_bundle, writing
from tests.waiting import PATIENCE

__all__ = ["equip", "give_ca_bundle", "writing"]

REFUSALS = {"TLSV1_ALERT_UNKNOWN_CA", "SSLV3_ALERT_BAD_CERTIFICATE"}
"""The TLS alerts for a certificate from an untrusted CA. Any other error does not count as a refusal."""


def writing_patiently(
    lab: Lab, folder: Path, pause: float = PAUSE
) -> AbstractContextManager[dict[str, WriteLog]]:
    """Write with long timeouts, because other tests keep the machine busy. A write fails after 15 s instead of 3 s."""
    return writing(lab, folder, retry=True, pause=pause, wait=1.0)


def summary(logs: Mapping[str, WriteLog]) -> str:
    """Describe the clients' writes in one line, for the summary of the test run."""
    return "; ".join(
        f"{mode} {len(log.acked)} writes, {len(log.retried)} tried again, {len(log.failed)} failed, "
        f"longest gap {log.longest_gap:.2f} s"
        for mode, log in logs.items()
    )


def lost_writes(lab: Lab, logs: Mapping[str, WriteLog]) -> list[str]:
    """Return the acknowledged writes that some member does not have."""
    missing = []
    for node in lab.nodes:
        for mode, log in logs.items():
            text = execute(node, f"etcdctl.sh get --prefix {mode}/").split()
            stored = dict(zip(text[::2], text[1::2], strict=True))
            missing += [
                f"{node.name}: {mode}/{number}"
                for number, _ in log.acked
                if stored.get(f"{mode}/{number}") != log.value(number)
            ]
    return missing


def acceptance_by_member(lab: Lab, folder: Path) -> dict[str, bool]:
    """Return whether each member accepts the client in a folder. Waits for a member that is starting."""
    return {node.name: _accepts_client(f"https://{node.address}:2379", folder) for node in lab.nodes}


def _accepts_client(url: str, folder: Path) -> bool:
    client = Client(folder, mode="fresh", urls=[])
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            client.put(url, "probe", "1")
        except (OSError, http.client.HTTPException) as error:
            if isinstance(error, ssl.SSLError) and error.reason in REFUSALS:
                return False
            if time.monotonic() > deadline:
                raise
            time.sleep(0.02)
        else:
            return True
