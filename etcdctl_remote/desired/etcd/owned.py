"""etcd's flags that an inventory must not set, mostly because this program *owns* them; each with what to do instead."""

_PKI = "use `pki` instead: etcdctl-remote creates, installs and renews the certificates"
_NODES = "list the members under `nodes` instead: they find each other from that list"
_REMOVE = "remove it"
_PROXY = f"{_REMOVE}: etcdctl-remote runs members, not proxies"
_CRL = f"{_REMOVE}: `certs.revoke` creates and installs the revocation list, and sets this flag"

_DISCOVERY = (
    "discovery discovery-cacert discovery-cert discovery-dial-timeout discovery-endpoints "
    "discovery-fallback discovery-insecure-skip-tls-verify discovery-insecure-transport "
    "discovery-keepalive-time discovery-keepalive-timeout discovery-key discovery-password "
    "discovery-proxy discovery-request-timeout discovery-srv discovery-srv-name discovery-token "
    "discovery-user initial-cluster initial-cluster-state initial-cluster-token"
)
_CERTIFICATES = (
    "cert-file key-file trusted-ca-file client-cert-file client-key-file "
    "peer-cert-file peer-key-file peer-trusted-ca-file peer-client-cert-file peer-client-key-file "
    "auto-tls peer-auto-tls self-signed-cert-validity"
)
_PROXIES = (
    "proxy proxy-dial-timeout proxy-failure-wait proxy-read-timeout proxy-refresh-interval "
    "proxy-write-timeout"
)

OWNED: dict[str, str] = {
    "name": "write the member's name as its key under `nodes` instead",
    "data-dir": "use `paths.data` instead",
    "wal-dir": "use `paths.wal` instead",
    "listen-peer-urls": "use `nodes.<name>.address` and `ports.peer` instead, or `listen.peer`",
    "listen-client-urls": "use `nodes.<name>.address` and `ports.client` instead, or `listen.client`",
    "listen-client-http-urls": f"{_REMOVE}: gRPC and HTTP share `ports.client`",
    "listen-metrics-urls": "use `ports.metrics` instead, or `listen.metrics`",
    "initial-advertise-peer-urls": "use `nodes.<name>.advertise` instead",
    "advertise-client-urls": "use `nodes.<name>.advertise` instead",
    "client-crl-file": _CRL,
    "peer-crl-file": _CRL,
    "config-file": f"{_REMOVE} and put the file's settings under `settings`: with a config file etcd ignores all flags",
    "force-new-cluster": f"{_REMOVE}: it is only for disaster recovery, and must never be in a unit",
    "version": "use the top-level `version` instead",
    **dict.fromkeys(_DISCOVERY.split(), _NODES),
    **dict.fromkeys(_CERTIFICATES.split(), _PKI),
    **dict.fromkeys(_PROXIES.split(), _PROXY),
}
