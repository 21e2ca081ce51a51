"""Say what a recovery needs, and no snapshot holds."""

from collections.abc import Iterator
from contextlib import suppress

from ...desired.inventory.model import ClusterSpec
from ...engine.session.session import Session
from ...errors import Problem
from ...observed.data.v2_store import HOLDS_NO_V2, is_v2_on
from ...observed.state import ClusterState
from ...plan.requests.choice import member_api
from ...values.finding import Finding
from ...values.fix import by_hand


def v2_keys(cluster: ClusterSpec, state: ClusterState) -> Iterator[Finding]:
    if is_v2_on(cluster, state.hosts.values()):
        fix = by_hand("move its clients to the v3 API, such as Patroni from `etcd:` to `etcd3:`").then(
            "turn `enable-v2` off"
        )
        yield Finding("v2-keys", f"the v2 API is on, and this backup {HOLDS_NO_V2}", fix)


def mention_kubernetes(session: Session, state: ClusterState) -> None:
    """If the cluster serves Kubernetes, name the key files that its recovery needs and that no backup of ours has."""
    kubernetes = any(config.has_api_server for config in state.installed.values())
    if not kubernetes and (node := min(state.serving, default="")):
        with suppress(Problem):
            member = member_api(
                session.fleet.hosts[node], state.installed[node].client, "look for Kubernetes"
            )
            kubernetes = member.count("/registry/namespaces/kube-system") > 0
    if kubernetes:
        session.ui.tell(
            "note: to bring Kubernetes back, you also need its CAs and sa.key (/etc/kubernetes/pki; for k3s and RKE2, "
            "server/token), and the file in the API server's --encryption-provider-config, if it has one. Without "
            "that file its Secrets cannot be read. This backup has none of them"
        )
