"""A real etcd with the layout, flags and permissions of k3s, RKE2, k0s or the snap. None of these products runs here."""

from dataclasses import dataclass

import yaml

from etcdctl_remote.features.lab.hosts import execute, write
from tests.waiting import until

from .installers import as_pem, issue


@dataclass(frozen=True)
class Distribution:
    unit: str
    data: str
    tls: str
    config: str
    """Empty if etcd gets flags, for which FLAGS stands in the script."""
    script: str
    """The script that its unit runs."""
    prepare: str = ":"

    @property
    def etcdctl(self):
        tls = self.tls
        return f"etcdctl --cacert {tls}/server-ca.crt --cert {tls}/server-client.crt --key {tls}/server-client.key"


_K3S = "/var/lib/rancher/k3s/server"
_RKE2 = "/srv/rke2/server"
_POD_LOG = "/var/log/pods/kube-system_etcd-n1_1/etcd"
_POD = {
    "containers": [
        {
            "name": "etcd",
            "image": "rancher/hardened-etcd:v3.5.37-k3s1",
            "command": ["etcd"],
            "args": [f"--config-file={_RKE2}/db/etcd/config"],
            "volumeMounts": [{"name": name, "mountPath": f"{_RKE2}/{name}/etcd"} for name in ("db", "tls")],
        }
    ],
    "volumes": [{"name": name, "hostPath": {"path": f"{_RKE2}/{name}/etcd"}} for name in ("db", "tls")],
}
DISTRIBUTIONS = {
    "k3s": Distribution(
        unit="k3s",
        data=f"{_K3S}/db/etcd",
        tls=f"{_K3S}/tls/etcd",
        config=f"{_K3S}/db/etcd/config",
        script=f"ETCD_CONFIG_FILE={_K3S}/db/etcd/config exec /usr/local/bin/k3s-server",
        prepare="ln -f /usr/local/bin/etcd /usr/local/bin/k3s-server",
    ),
    # The CIS profile, and a `data-dir` of its own. As in a pod, only etcd's own mounts lead past root's directories.
    "RKE2": Distribution(
        unit="rke2-server",
        data=f"{_RKE2}/db/etcd",
        tls=f"{_RKE2}/tls/etcd",
        config=f"{_RKE2}/db/etcd/config",
        script=f"""setsid -f unshare -m sh -ec 'mount --bind {_RKE2} /mnt; mount -t tmpfs -o mode=755 none {_RKE2}
  for name in db tls; do mount --mkdir --bind /mnt/$name/etcd {_RKE2}/$name/etcd; done
  exec setpriv --reuid etcd --regid etcd --clear-groups etcd --config-file={_RKE2}/db/etcd/config' 2>&1 |
  while read -r line; do printf '%s stderr F %s\\n' "$(date -u +%FT%T.%6NZ)" "$line"; done >>{_POD_LOG}/0.log""",
        prepare=f"""mkdir -p {_POD_LOG} /etc/rancher/rke2 /srv/rke2/agent/pod-manifests
echo 'data-dir: "/srv/rke2"' >/etc/rancher/rke2/config.yaml
echo '{yaml.safe_dump({"spec": _POD})}' >/srv/rke2/agent/pod-manifests/etcd.yaml
chown -R etcd: {_RKE2}/*/etcd; chmod 700 {_RKE2} {_RKE2}/*""",
    ),
    "k0s": Distribution(
        unit="k0scontroller",
        data="/var/lib/k0s/etcd",
        tls="/var/lib/k0s/pki/etcd",
        config="",
        script="setpriv --reuid etcd --regid etcd --clear-groups etcd FLAGS & wait",
        prepare="chown -R etcd: /var/lib/k0s/etcd /var/lib/k0s/pki/etcd",
    ),
    "snap": Distribution(
        unit="snap.etcd.etcd",
        data="/var/snap/etcd/current/n1.etcd",
        tls="/var/snap/etcd/common",
        config="/var/snap/etcd/common/etcd.conf.yml",
        script="exec etcd --config-file /var/snap/etcd/common/etcd.conf.yml",
    ),
}


def start(node, distribution):
    folders = f"mkdir -p {distribution.data} {distribution.tls}; chmod 700 {distribution.data}"
    execute(node, f"id etcd || useradd -r etcd; cp /opt/etcd/v*/etcd* /usr/local/bin/; {folders}")
    settings = {
        "name": "n1",
        "data-dir": distribution.data,
        "listen-client-urls": "https://127.0.0.1:2379",
        "advertise-client-urls": "https://127.0.0.1:2379",
        "quota-backend-bytes": 8 << 20,
    }
    if distribution.data.endswith("/db/etcd"):  # k3s and RKE2
        settings["listen-metrics-urls"] = "http://127.0.0.1:2381"
        settings["listen-client-http-urls"] = "https://127.0.0.1:2382"
    security = _write_certificates(node, distribution.tls)
    if distribution.config:
        write(
            node,
            distribution.config,
            yaml.safe_dump(settings | {"client-transport-security": security}).encode(),
        )
    flags = " ".join(f"--{name}={value}" for name, value in (settings | security).items())
    write(
        node,
        "/usr/local/bin/distribution",
        f"#!/bin/sh\n{distribution.script.replace('FLAGS', flags)}\n".encode(),
    )
    unit = b"[Service]\nExecStart=/usr/local/bin/distribution server\n[Install]\nWantedBy=multi-user.target\n"
    write(node, f"/etc/systemd/system/{distribution.unit}.service", unit)
    execute(
        node,
        f"{distribution.prepare}\nchmod 755 /usr/local/bin/*; systemctl enable --now {distribution.unit}",
    )
    until(lambda: "OK" in execute(node, f"{distribution.etcdctl} put precious kept; :"), "etcd")


def remove(node, distribution):
    unit = distribution.unit
    execute(
        node,
        f"systemctl disable --now {unit}; rm /etc/systemd/system/{unit}.service; systemctl daemon-reload",
    )


def _write_certificates(node, folder):
    """Write a CA and a server certificate to the node, and return etcd's settings for them."""
    ca = issue("etcd-server-ca", names=[])
    ca_certificate, _ = as_pem(ca)
    certificate, key = as_pem(issue("etcd-server", ["127.0.0.1"], ca))
    write(node, f"{folder}/server-ca.crt", ca_certificate)
    write(node, f"{folder}/server-client.crt", certificate)
    write(node, f"{folder}/server-client.key", key)
    return {
        "cert-file": f"{folder}/server-client.crt",
        "key-file": f"{folder}/server-client.key",
        "trusted-ca-file": f"{folder}/server-ca.crt",
        "client-cert-auth": True,
    }
