"""Install clusters on lab nodes as other tools do, without any code of the product. See `INSTALLERS`."""

import datetime
import ipaddress
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

import yaml
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.model import each
from tests.lab import archives
from tests.waiting import until

from . import debian_packages, preinstalled

UNITS = "/etc/systemd/system"


@dataclass(frozen=True)
class Installer:
    """The details in which one tool's installation differs from the others."""

    version: str
    style: str
    """Where the settings are: `flags`, `environment`, `file` or `package`."""
    config: str = ""
    user: str = "etcd"
    bin: str = "/usr/local/bin"
    data: str = "/var/lib/etcd"
    unit: str = "etcd.service"
    ca: str = ""
    """The CA's file; empty for no TLS."""
    ca_key: str = ""
    ca_name: str = "old CA"
    """The shared certificate is called `etcd`. Some guides give the CA that name too."""
    leaves: str = ""
    """The folder of the members' certificates."""
    shared: bool = False
    """Whether all members have one certificate for everything."""
    clients: str = "{scheme}://{address}:2379,{scheme}://127.0.0.1:2379"
    peers: str = "{scheme}://{address}:2380"
    """`clients` and `peers` are the URLs on which etcd listens."""
    settings: dict = field(default_factory=dict)
    tools: tuple = ("etcdctl", "etcdutl")
    afterwards: str = ":"
    """Shell commands that run when all files are in place, before the first start."""
    nodes: int = 3
    service: str = "Type=notify"
    """Lines for the unit's `[Service]` section."""
    counts_processors: bool = False
    """Whether the unit starts etcd through bash, to set GOMAXPROCS."""
    name: str = "{name}"
    advertised: str = "{address}"
    first_data: bool = False
    """Whether to keep the data that Debian's package created at its first start."""

    @property
    def scheme(self):
        return "https" if self.ca else "http"


INSTALLERS = {
    "ansible-role": Installer(
        "3.4.23", "flags", ca="/etc/etcd/ca-etcd.pem", ca_key="/etc/etcd/ca-etcd-key.pem", leaves="/etc/etcd", shared=True,
        settings={"wal-dir": "", "log-package-levels": "", "log-output": "default", "enable-v2": "true",
                  "auto-compaction-retention": "0", "quota-backend-bytes": "0", "snapshot-count": "100000"},
        afterwards="mkdir -p /opt/etcd; echo download >/opt/etcd/etcd.tar.gz",
    ),
    "etcdadm": Installer(
        "3.5.37", "environment", "/etc/etcd/etcd.env", user="root", bin="/opt/bin", ca="/etc/etcd/pki/ca.crt",
        ca_key="/etc/etcd/pki/ca.key", leaves="/etc/etcd/pki", tools=("etcdctl",),
        settings={"strict-reconfig-check": "true"}, afterwards="echo 'export A=b' >/etc/etcd/etcdctl.env",
    ),
    "debian": Installer(
        "3.4.23", "package", "/etc/default/etcd", bin="/usr/bin", data="/var/lib/etcd/default", ca="/etc/etcd/ca.pem",
        leaves="/etc/etcd", shared=True, clients="https://{address}:2379,https://localhost:2379", nodes=5,
    ),
    "how-to": Installer(
        "3.6.18", "flags", user="k8s", bin="/opt/k8s/bin", unit="etcd3.service", ca="/etc/kubernetes/cert/ca.pem",
        leaves="/etc/etcd/cert", shared=True, clients="https://{address}:2379,http://127.0.0.1:2379",
        afterwards="chown -R k8s /opt/k8s /etc/etcd",
    ),
    "kubespray": Installer(
        "3.5.37", "environment", "/etc/etcd.env", user="root", ca="/etc/ssl/etcd/ssl/ca.pem",
        ca_key="/etc/ssl/etcd/ssl/ca-key.pem", leaves="/etc/ssl/etcd/ssl",
        settings={"auto-compaction-retention": "8", "metrics": "basic", "listen-metrics-urls": "http://127.0.0.1:2381"},
        afterwards=f"""printf '#!/bin/sh\\necho theirs\\n' >/usr/local/bin/etcdctl.sh; chmod 755 /usr/local/bin/etcdctl.sh
            printf '[Service]\\nType=oneshot\\nExecStart=/bin/true\\n' >{UNITS}/backup-etcd.service
            printf '[Timer]\\nOnCalendar=daily\\n[Install]\\nWantedBy=timers.target\\n' >{UNITS}/backup-etcd.timer
            mkdir {UNITS}/etcd.service.d
            printf '[Service]\\nEnvironment=ETCD_MAX_WALS=7\\n' >{UNITS}/etcd.service.d/more.conf
            systemctl enable -q backup-etcd.timer""",
    ),
    "percona": Installer(
        "3.5.37", "file", "/etc/etcd/etcd.conf.yaml", clients="http://0.0.0.0:2379", peers="http://0.0.0.0:2380",
        settings={"heartbeat-interval": 100, "grpc-keepalive-timeout": 20_000_000_000}, counts_processors=True,
    ),
}  # fmt: skip


@contextmanager
def installed_cluster(lab, installer, folder, *, serves=True):
    """Install and start the cluster, without an inventory. `folder` gets `ca.crt`, `ca.key` and a client's `client.pem`."""
    lab.inventory.unlink()
    files = _certificates(lab, installer, folder)
    try:
        if installer.style == "package":
            each(lab.nodes, lambda node: _install_package(node, installer, debian_packages.download(lab.os)))
        else:
            preinstalled.preinstall(lab, installer.version, archives.ensure(installer.version))
        each(lab.nodes, lambda node: _install(lab, node, installer, files[node.name]))
        for node in lab.nodes if serves else ():
            until(lambda node=node: _serves(node, installer), f"etcd on {node.name}")
        yield
    finally:
        each(lab.nodes, lambda node: uninstall(node, installer))


def fail_to_install(lab, version, folder):
    """Give all members the same name, so that none ever starts."""
    installer = replace(INSTALLERS["percona"], version=version, name="etcd")
    files = _certificates(lab, installer, folder)
    preinstalled.preinstall(lab, version, archives.ensure(version))
    each(lab.nodes, lambda node: _install(lab, node, installer, files[node.name]))


def uninstall(node, installer):
    execute(node, _UNINSTALL, installer.unit)


# Removes the installer's keys, so that the search for leaked keys finds only ours.
_UNINSTALL = """systemctl kill -s KILL "$1" etcd 2>/dev/null; systemctl stop "$1" etcd backup-etcd.timer 2>/dev/null
! dpkg -s etcd-server >/dev/null 2>&1 || dpkg --purge etcd-server etcd-client pipexec >/dev/null 2>&1
rm -rf /etc/etcd /data /var/log/etcd.log; [ ! -e /etc/etcdctl-remote/pki/current ] || mv /etc/etcdctl-remote /etc/etcd"""


def etcdctl(node, installer, *words, program=""):
    """Run the installation's own etcdctl with its own certificates."""
    return execute(
        node, '"$@"', program or f"{installer.bin}/etcdctl", *etcdctl_flags(node, installer), *words
    )


def etcdctl_flags(node, installer):
    stem = _stem(installer, "server")
    tls = (f"--cacert={installer.ca}", f"--cert={stem}.pem", f"--key={stem}-key.pem") if installer.ca else ()
    endpoint = f"--endpoints={installer.scheme}://{_fill_in(installer.advertised, node)}:2379"
    return endpoint, *tls


def _serves(node, installer):
    is_active = "healthy" in execute(node, 'systemctl is-active -q "$1" && echo healthy; :', installer.unit)
    return is_active and etcdctl(node, installer, "put", "precious", "kept").strip() == "OK"


def _stem(installer, kind):
    """Return the path of the `server` or `peer` certificate, without `.pem`."""
    return f"{installer.leaves}/{'etcd' if installer.shared else kind}"


def _install_package(node, installer, packages):
    """Install it as Debian does, which starts a cluster of one."""
    debian_packages.offer(node, packages)
    execute(node, "apt-get update -qq && apt-get install -qq -y etcd-server etcd-client >/dev/null 2>&1")
    wipe = "" if installer.first_data else "; rm -rf /var/lib/etcd/default"
    execute(node, f"systemctl stop etcd{wipe}")  # systemd's words


def _install(lab, node, installer, files):
    settings = _settings(lab, node, installer)
    if installer.style != "package":
        execute(node, _PROGRAMS, installer.user, installer.bin, installer.data, "etcd", *installer.tools)
        files = {**files, f"{UNITS}/{installer.unit}": _unit(installer, settings).encode()}
    if installer.style == "file":
        files = {**files, installer.config: yaml.safe_dump(_in_sections(settings)).encode()}
    elif installer.config:
        lines = (f'ETCD_{name.upper().replace("-", "_")}="{value}"\n' for name, value in settings.items())
        files = {**files, installer.config: "".join(lines).encode()}
    for path, content in files.items():
        execute(node, 'mkdir -p "${1%/*}"', path)
        write(node, path, content, 0o600 if b"PRIVATE KEY" in content else 0o644)
    keys = [path for path in files if path.endswith("-key.pem") and path != installer.ca_key]
    execute(node, 'user=$1; shift; for key do chown "$user" "$key"; done', installer.user, *keys)
    start = 'systemctl daemon-reload; systemctl enable -q --now --no-block "$1"'
    execute(node, f"set -e; {installer.afterwards}\n{start}", installer.unit)


_PROGRAMS = """set -e; user=$1 bin=$2 data=$3; shift 3
id "$user" >/dev/null 2>&1 || useradd -r -U "$user"
mkdir -p "$bin"; install -d -o "$user" -g "$user" -m 700 "$data"
for name do [ ! -e /opt/etcd/v*/"$name" ] || cp /opt/etcd/v*/"$name" "$bin/"; done
rm -rf /opt/etcd"""


def _fill_in(pattern, node):
    return pattern.format(name=node.name, address=node.address)


def _in_sections(settings):
    """Turn flags into the keys of a configuration file, where TLS settings have a section for each port."""
    config = {}
    for name, value in settings.items():
        key = name.removeprefix("peer-")
        if key in ("cert-file", "key-file", "trusted-ca-file", "client-cert-auth", "auto-tls"):
            port = "peer" if name.startswith("peer-") else "client"
            section = config.setdefault(f"{port}-transport-security", {})
            section[key] = True if value == "true" else value
        else:
            config[name] = value
    return config


def _settings(lab, node, installer):
    scheme = installer.scheme
    advertised = _fill_in(installer.advertised, node)
    defaults = {
        "name": _fill_in(installer.name, node),
        "data-dir": installer.data,
        "listen-peer-urls": installer.peers.format(scheme=scheme, address=node.address),
        "listen-client-urls": installer.clients.format(scheme=scheme, address=node.address),
        "initial-advertise-peer-urls": f"{scheme}://{advertised}:2380",
        "advertise-client-urls": f"{scheme}://{advertised}:2379",
        "initial-cluster": ",".join(
            f"{_fill_in(installer.name, other)}={scheme}://{_fill_in(installer.advertised, other)}:2380"
            for other in lab.nodes
        ),
        "initial-cluster-token": "etcd-cluster-0",
        "initial-cluster-state": "new",
    }
    kind_by_prefix = {"": "server", "peer-": "peer"} if installer.ca else {}
    for prefix, kind in kind_by_prefix.items():
        stem = _stem(installer, kind)
        tls = {"cert-file": f"{stem}.pem", "key-file": f"{stem}-key.pem", "trusted-ca-file": installer.ca}
        defaults |= {prefix + name: value for name, value in (tls | {"client-cert-auth": "true"}).items()}
    return {name: value for name, value in (defaults | installer.settings).items() if value is not None}


def _unit(installer, settings):
    program = f"{installer.bin}/etcd"
    flags = " \\\n  ".join(f'--{name}="{value}"' for name, value in settings.items())
    starts = {"flags": f"{program} {flags}", "file": f"{program} --config-file {installer.config}"}
    start = starts.get(installer.style, program)
    if installer.counts_processors:
        start = f'/bin/bash -c "GOMAXPROCS=$(nproc) {start}"'
    service = f"{installer.service}\nUser={installer.user}\nExecStart={start}\nRestart=always\nRestartSec=5"
    if installer.style == "environment":
        service += f"\nEnvironmentFile={installer.config}"
    return f"[Service]\n{service}\n[Install]\nWantedBy=multi-user.target\n"


def _certificates(lab, installer, folder):
    """Return each node's files by path, as cfssl makes them: RSA keys in PKCS#1, and no needless `localhost`."""
    folder.mkdir(exist_ok=True)
    if not installer.ca:
        return {node.name: {} for node in lab.nodes}
    ca = issue(installer.ca_name, names=[])
    ca_certificate, ca_key = as_pem(ca)
    (folder / "ca.crt").write_bytes(ca_certificate)
    (folder / "ca.key").write_bytes(ca_key)
    (folder / "client.pem").write_bytes(b"".join(as_pem(issue("apiserver", names=[], ca=ca))))
    local = ["127.0.0.1", "etcd.example.org", *(["localhost"] if "localhost" in installer.clients else [])]
    shared = issue("etcd", [*local, *(node.address for node in lab.nodes)], ca)
    files_by_node = {}
    for node in lab.nodes:
        files = {installer.ca: ca_certificate}
        if installer.ca_key:
            files[installer.ca_key] = ca_key
        for kind, names in (("server", [*local, node.address]), ("peer", [node.address])):
            stem = _stem(installer, kind)
            pair = shared if installer.shared else issue(node.name, names, ca)
            files[f"{stem}.pem"], files[f"{stem}-key.pem"] = as_pem(pair)
        files_by_node[node.name] = files
    return files_by_node


def issue(name, names, ca=None):
    """Return a certificate and its key. `ca` is such a pair too; without it, the result is a self-signed CA."""
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    now = datetime.datetime.now(datetime.UTC)
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
    if ca:
        ca_certificate, signing_key = ca
        issuer = ca_certificate.subject
    else:
        signing_key = key
        issuer = subject
    builder = (
        x509.CertificateBuilder(issuer, subject, key.public_key(), x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(days=1))
        .not_valid_after(now + datetime.timedelta(days=3650))
        .add_extension(x509.BasicConstraints(ca=ca is None, path_length=None), critical=True)
    )
    if ca:
        usages = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
        builder = builder.add_extension(x509.ExtendedKeyUsage(usages), critical=False)
    if names:
        sans = [
            x509.IPAddress(ipaddress.ip_address(san)) if san[0].isdigit() else x509.DNSName(san)
            for san in names
        ]
        builder = builder.add_extension(x509.SubjectAlternativeName(sans), critical=False)
    return builder.sign(signing_key, hashes.SHA256()), key


def as_pem(pair):
    certificate, key = pair
    pem = serialization.Encoding.PEM
    pkcs1 = serialization.PrivateFormat.TraditionalOpenSSL
    return certificate.public_bytes(pem), key.private_bytes(pem, pkcs1, serialization.NoEncryption())
