"""Eighteen popular configurations of etcd, rebuilt from their published settings, with the lab's versions of etcd."""

from dataclasses import replace

from .installers import INSTALLERS, Installer

TLS = {"ca": "/etc/etcd/ssl/ca.pem", "leaves": "/etc/etcd/ssl", "shared": True}
NO_CLIENT_AUTH = {"client-cert-auth": None, "peer-client-cert-auth": None}
ALSO_HTTP = "https://{address}:2379,http://127.0.0.1:2379"
EVERYWHERE = {"clients": "{scheme}://0.0.0.0:2379", "peers": "{scheme}://0.0.0.0:2380"}
NO_LOOPBACK = "http://{address}:2379"
RSA_ONLY = ["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"]
SAMPLE = {
    "quota-backend-bytes": 0, "strict-reconfig-check": False, "enable-pprof": True, "proxy": "off", "cors": "",
    "proxy-failure-wait": 5000, "proxy-read-timeout": 0, "discovery": "", "discovery-fallback": "proxy",
    "force-new-cluster": False,
}  # fmt: skip
KUBESPRAY = {
    "heartbeat-interval": 250, "election-timeout": 5000, "auto-compaction-retention": 8, "snapshot-count": 100000,
    "quota-backend-bytes": 2**31, "proxy": "off", "metrics": "basic", "experimental-initial-corrupt-check": "True",
    "experimental-watch-progress-notify-interval": "5s",
}  # fmt: skip
PACKAGE = Installer(
    "3.4.23", "package", "/etc/default/etcd", bin="/usr/bin", data="/var/lib/etcd/default", first_data=True
)
URLS = (
    "listen-peer-urls",
    "listen-client-urls",
    "initial-advertise-peer-urls",
    "advertise-client-urls",
    "initial-cluster",
)

CONFIGURATIONS = {
    "kubespray": replace(INSTALLERS["kubespray"], version="3.7.5", shared=True, settings=KUBESPRAY),
    "hard-way": Installer(
        "3.6.18", "flags", user="root", name="controller", advertised="127.0.0.1", clients="http://127.0.0.1:2379",
        peers="http://127.0.0.1:2380", tools=("etcdctl",),
    ),
    "hard-way-mmumshad": Installer(
        "3.5.37", "flags", user="root", service="", **TLS,
        afterwards="cd /etc/etcd/ssl; chmod 600 *; mv ca.pem /etc/k8s-ca.crt; ln -s /etc/k8s-ca.crt ca.pem",
    ),
    "kubeasz": Installer(
        "3.5.37", "flags", user="root", bin="/opt/kube/bin", name="etcd-{address}", clients=ALSO_HTTP, **TLS,
        service="Type=notify\nOOMScoreAdjust=-999",
        settings={"wal-dir": "", "snapshot-count": 50000, "auto-compaction-mode": "periodic",
                  "auto-compaction-retention": 1, "max-request-bytes": 10 << 20, **NO_CLIENT_AUTH},
    ),
    "opsnull": Installer(
        "3.4.23", "flags", user="root", bin="/opt/k8s/bin", data="/data/k8s/etcd/data", clients=ALSO_HTTP, **TLS,
        settings={"wal-dir": "/data/k8s/etcd/wal", "heartbeat-interval": 250, "election-timeout": 2000},
    ),
    "kubekey": replace(
        INSTALLERS["kubespray"], version="3.6.18", name="etcd-{name}", settings=KUBESPRAY | {"enable-v2": "true"}
    ),
    "binary-kubernetes": Installer(
        "3.5.37", "file", "/etc/etcd/etcd.config.yml", user="root", clients=ALSO_HTTP, tools=("etcdctl",), **TLS,
        ca_name="etcd",
        settings=SAMPLE | {"wal-dir": "/var/lib/etcd/wal", "auto-tls": True, "peer-auto-tls": True, "enable-v2": True,
                           "peer-client-cert-auth": None, "debug": False, "log-outputs": ["default"]},
        afterwards="cd /etc/systemd/system; echo Alias=etcd3.service >>etcd.service; "
        "mkdir -p /usr/local/lib/systemd/system; mv etcd.service /usr/local/lib/systemd/system/",
    ),
    "autobase": Installer(
        "3.6.18", "environment", "/etc/etcd/etcd.conf", tools=("etcdctl",), counts_processors=True, **TLS,
        service="Type=notify\nNice=-20\nWorkingDirectory=/var/lib/etcd",
        settings={"initial-election-tick-advance": "false", "auto-compaction-retention": 1, "tls-min-version": "TLS1.2"},
        afterwards="usermod -d /var/lib/etcd etcd; runuser -u etcd -- cp -rT /etc/skel /var/lib/etcd",
    ),
    "pigsty": Installer(
        "3.6.18", "file", "/etc/etcd/etcd.conf", data="/data/etcd", name="etcd-{name}", **TLS,
        settings={"quota-backend-bytes": 8 << 30, "auto-compaction-retention": "24h", **NO_CLIENT_AUTH},
    ),
    "percona": Installer("3.5.37", "file", "/etc/etcd/etcd.conf.yaml", clients=NO_LOOPBACK),
    "tpa": Installer(
        "3.6.18", "environment", "/etc/etcd/etcd.conf", data="/var/lib/etcd/main", advertised="{name}", **EVERYWHERE,
        settings={"enable-v2": "true"},
    ),
    "techno-tim": Installer(
        "3.5.16", "environment", "/etc/etcd/etcd.env", **TLS, **EVERYWHERE, afterwards="chown -R etcd: /etc/etcd"
    ),
    "linode": replace(PACKAGE, name="etcd0", settings={"name": None}, clients="http://localhost:2379,http://{address}:2379"),
    "debian": replace(PACKAGE, advertised="localhost", settings=dict.fromkeys(URLS)),
    "openstack": replace(PACKAGE, name="controller", data="/var/lib/etcd", clients=NO_LOOPBACK, peers="http://0.0.0.0:2380"),
    "sample": Installer(
        "3.6.18", "file", "/etc/etcd/etcd.conf.yml",
        settings=SAMPLE | {"wal-dir": "", "cert-file": "", "auto-tls": False, "self-signed-cert-validity": 1,
                           "cipher-suites": RSA_ONLY, "tls-min-version": "TLS1.2", "tls-max-version": "TLS1.3"},
    ),
    "githubixx": replace(
        INSTALLERS["ansible-role"], version="3.5.37", shared=False, tools=("etcdctl",),
        settings={"wal-dir": "", "discovery-srv": "", "auto-compaction-retention": 0, "quota-backend-bytes": 0,
                  "logger": "zap", "log-outputs": "systemd/journal", "enable-v2": "true"},
        afterwards="install -d -o etcd -g etcd /opt/etcd; echo download >/opt/etcd/etcd-v3.5.37-linux-amd64.tar.gz",
    ),
    "vitastor": Installer(
        "3.5.37", "file", "/etc/vitastor/etcd.conf", data="/var/lib/etcd/vitastor", unit="vitastor-etcd.service",
        name="etcd10_0_{name}", clients=NO_LOOPBACK,
        service="Environment=GOGC=50\nExecStartPre=+chown -R etcd /var/lib/etcd/vitastor",
        settings={"max-txn-ops": 100000, "auto-compaction-mode": "revision", "auto-compaction-retention": "10"},
    ),
}  # fmt: skip
