"""Build the evidence on a member that has exited."""

from etcdctl_remote.features.status.evidence.gather import HostEvidence
from etcdctl_remote.features.status.evidence.unit_options import UnitOption, in_force
from etcdctl_remote.observed.diagnosis.log_reader import Failure
from etcdctl_remote.observed.host.unit_state import UnitConfig
from etcdctl_remote.observed.state import HostState

DROP_IN = "/etc/systemd/system/etcd.service.d/a.conf"
CONFIG = UnitConfig(data="/var/lib/etcd", wal="", config="", etcdctl="", endpoint="")


def member(node, *lines, setup=None, **fields):
    """Return the evidence on a member that has exited, and whose drop-in has these lines."""
    options = (UnitOption(*line.split("=", 1), DROP_IN, number) for number, line in enumerate(lines, 1))
    observed = HostState(node, installed=CONFIG, failure=Failure((), ended=True))
    return HostEvidence(observed, setup, options=in_force(options), **fields)
