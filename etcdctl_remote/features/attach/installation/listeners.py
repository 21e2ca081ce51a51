"""Choose the URLs at which a host reaches its member. Pure."""

from collections.abc import Iterator
from urllib.parse import SplitResult, urlsplit

from ....desired.inventory.model import url
from ....engine.installation.discovery.found import FoundEtcd
from ....observed.connectivity.setup import urls_in

_LOOPBACK = {"0.0.0.0": "127.0.0.1", "localhost": "127.0.0.1", "::": "::1"}  # noqa: S104 (recognised, not bound)


def endpoint_of(etcd: FoundEtcd) -> SplitResult | None:
    return _nearest(etcd, etcd.flags.get("listen-client-urls", "http://localhost:2379"))


def metrics_endpoint_of(etcd: FoundEtcd) -> SplitResult | None:
    """Choose a listener for metrics; None unless `listen-client-http-urls` leaves the client port only gRPC, as in k3s."""
    http_urls = etcd.flags.get("listen-client-http-urls")
    return _nearest(etcd, etcd.flags.get("listen-metrics-urls", http_urls)) if http_urls else None


def _nearest(etcd: FoundEtcd, urls: str) -> SplitResult | None:
    """Choose the first of `urls` on the loopback address, which works without a network, or else the first of all."""
    listeners = _listeners(etcd, urls)
    return min(listeners, key=lambda parts: parts.hostname not in _LOOPBACK.values(), default=None)


def _listeners(etcd: FoundEtcd, urls: str) -> Iterator[SplitResult]:
    for listener in urls_in(urls):
        address = etcd.container_address or _LOOPBACK.get(listener.host, listener.host)
        yield urlsplit(url(address, listener.port, plain=not listener.has_tls))
