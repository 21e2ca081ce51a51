"""Patroni with PostgreSQL, kube-apiserver and Prometheus on a lab node. They know etcd only from our delivered files."""

import io
import shutil
import subprocess
import sys
import tarfile
import time
from contextlib import contextmanager
from functools import partial
from itertools import pairwise

import pytest
import yaml

from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.image import SUITES
from tests import waiting

from . import debian_packages, declared_clients, downloads

NEWEST_PATRONI = "4.1.5"
KUBERNETES = "1.34.3"
PACKAGES = ("patroni", "postgresql", "python3-etcd", "python3-dnspython", "prometheus", "curl")
PATRONI_TIMEOUTS = {"ttl": 90, "loop_wait": 2, "retry_timeout": 40}
"""A recovery loses the quorum for some seconds. Patroni's timeouts must outlast that, or it rightly demotes the primary."""
KUBECTL = "curl -sfk -m 20 -H 'Authorization: Bearer lab' https://localhost:6443"
UNITS = ("sql-writer", "sql", "kube-apiserver", "scraper")

until = partial(waiting.until, pause=0.5)

# The lab is reused. Its reset deletes the files of packages, so no package may stay listed as installed.
_REMOVE = f"""systemctl stop "$@"; pkill -KILL -u postgres; for unit do rm -f "/etc/systemd/system/$unit.service"; done
DEBIAN_FRONTEND=noninteractive apt-get purge -qq -y --autoremove {" ".join(PACKAGES)} >/dev/null
rm -rf /etc/sql /etc/kubernetes /opt/newest /usr/local/bin/patroni /var/lib/postgresql /var/lib/prometheus"""
_WRITER = """import time, psycopg2
with open("/var/lib/postgresql/written", "a", buffering=1) as seen:
    while True:
        try:
            opened = psycopg2.connect("host=127.0.0.1 user=postgres connect_timeout=2")
            opened.autocommit = True
            while True:
                opened.cursor().execute("create table if not exists t (); insert into t default values")
                print(time.time(), file=seen)
                time.sleep(0.2)
        except psycopg2.Error:
            time.sleep(0.2)
"""


def inventory_clients(host):
    """Return the `clients` of the inventory."""
    hosts = {"apps": host.address}
    ready = f"{KUBECTL}/readyz"
    return {
        "pg": {"kind": "patroni", "hosts": hosts, "group": "postgres", "reload": "systemctl reload sql"},
        "kube": {"kind": "apiserver", "hosts": hosts, "reload": "systemctl restart kube-apiserver", "ready": ready},
        "metrics": {"kind": "prometheus", "hosts": hosts, "group": "prometheus"},
    }  # fmt: skip


@contextmanager
def install_programs(lab, node, *, newest):
    """Install Debian's packages and Kubernetes' programs. With `newest`, a newer Patroni replaces Debian's."""
    debian_packages.offer(node, packages(lab.os, node))
    write(node, "/etc/postgresql-common.conf", b"create_main_cluster = false\n")
    script = """set -e
    mkdir -p /etc/postgresql-common; mv /etc/postgresql-common.conf /etc/postgresql-common/createcluster.conf
    export DEBIAN_FRONTEND=noninteractive; apt-get update -qq
    apt-get install -qq -y --no-install-recommends -o Dpkg::Options::=--force-confold \
        -o Dpkg::Options::=--force-unsafe-io "$@" >/dev/null
    systemctl disable -q --now prometheus patroni; rm -rf /srv/mirror"""
    execute(node, script, *PACKAGES)
    for program in kubernetes():
        write(node, f"/opt/{program.name}", program.read_bytes(), mode=0o755)
    if newest:
        write(node, "/opt/patroni.tar", _newest_patroni())
        execute(node, "mkdir /opt/newest && tar -C /opt/newest -xf /opt/patroni.tar")
        main = "import sys\nsys.path.insert(0, '/opt/newest')\nfrom patroni.__main__ import main\n"
        main += "if __name__ == '__main__':\n    main()\n"  # Patroni's helper processes import this file
        write(node, "/usr/local/bin/patroni", f"#!/usr/bin/python3\n{main}".encode(), mode=0o755)
    try:
        yield execute(node, "PATH=/usr/local/bin:$PATH patroni --version").strip()
    finally:
        execute(node, _REMOVE, *UNITS)


def start(lab, node):
    """Point all three applications to the delivered files, start them, and wait until they work."""
    files = {name: declared_clients.directory(lab, name) for name in inventory_clients(node)}
    _configure_patroni(node, files["pg"])
    scraper = f"prometheus --config.file={files['metrics']}/prometheus.yml --storage.tsdb.path=/run/scraper"
    services = {
        "sql": "User=postgres\nExecStart=patroni /etc/sql\nExecReload=kill -s HUP $MAINPID\nKillMode=process",
        "sql-writer": "User=postgres\nExecStart=python3 /etc/sql/writer.py",
        "scraper": f"User=prometheus\nRuntimeDirectory=scraper\nExecStart={scraper}",
        "kube-apiserver": f"EnvironmentFile={files['kube']}/kube-apiserver.env\nTimeoutStopSec=3\n"
        f"ExecStart=/opt/kube-apiserver {' '.join(_kubeadm_flags(node, files['kube']))} $KUBE_ETCD_ARGS",
    }
    for name, text in services.items():
        write(node, f"/etc/systemd/system/{name}.service", f"[Service]\n{text}\n".encode())
    execute(node, 'systemctl daemon-reload && systemctl start "$@"', *UNITS)
    until(lambda: len(write_times(node)) > 5, lambda: patroni_log(node)[-6000:])
    until(
        lambda: execute(node, f"{KUBECTL}/readyz; :") == "ok",
        lambda: execute(node, "journalctl -u kube-apiserver -n 30"),
    )
    scraper_state = execute(node, "systemctl is-active scraper; :").split()
    assert "active" in scraper_state, execute(node, "journalctl -u scraper -n 30")


def _configure_patroni(node, files):
    addresses = {
        "listen": "127.0.0.1:5432",
        "connect_address": "127.0.0.1:5432",
        "data_dir": "/var/lib/postgresql/data",
    }
    config = {
        "scope": "sql",
        "name": "pg1",
        "restapi": {"listen": "127.0.0.1:8008", "connect_address": "127.0.0.1:8008"},
        "bootstrap": {"dcs": PATRONI_TIMEOUTS, "initdb": ["no-sync"]},
        "postgresql": {
            **addresses,
            "bin_dir": execute(node, "echo /usr/lib/postgresql/*/bin").strip(),
            "authentication": {
                "superuser": {"username": "postgres"},
                "replication": {"username": "postgres"},
            },
            "pg_hba": ["local all all trust", "host all all 127.0.0.1/32 trust"],
        },
    }
    execute(node, 'mkdir /etc/sql && ln -s "$1/patroni.yml" /etc/sql/etcd.yml', files)
    write(node, "/etc/sql/own.yml", yaml.safe_dump(config).encode())
    write(node, "/etc/sql/writer.py", _WRITER.encode())


def _kubeadm_flags(node, files):
    """Return the flags that kubeadm makes from our `kubeadm.yaml`. Its etcd flags must equal our `KUBE_ETCD_ARGS`."""
    script = """set -e; { cat "$1/kubeadm.yaml"; echo "kubernetesVersion: v$2"; echo ---
    echo "apiVersion: kubeadm.k8s.io/v1beta4"; echo "kind: InitConfiguration"
    echo "localAPIEndpoint: {advertiseAddress: $3}"; } >/etc/kubeadm.yaml
    for phase in 'certs all' 'control-plane apiserver'; do
        /opt/kubeadm init phase $phase --config /etc/kubeadm.yaml >&2
    done
    echo lab,admin,1,system:masters >/etc/kubernetes/tokens.csv; cat /etc/kubernetes/manifests/kube-apiserver.yaml"""
    manifest = yaml.safe_load(execute(node, script, files, KUBERNETES, node.address))
    _, *flags = manifest["spec"]["containers"][0]["command"]
    for_etcd = {flag for flag in flags if flag.startswith("--etcd-")}
    assert for_etcd == set(execute(node, '. "$1/kube-apiserver.env"; echo "$KUBE_ETCD_ARGS"', files).split())
    return [*(flag for flag in flags if flag not in for_etcd), "--token-auth-file=/etc/kubernetes/tokens.csv"]


def await_patroni_cycle(node, when):
    """Wait until Patroni has begun and ended a cycle as the leader."""
    leading = patroni_log(node).count("the leader with the lock")
    until(
        lambda: patroni_log(node).count("the leader with the lock") > leading + 1,
        lambda: f"{when}: {patroni_log(node)[-6000:]}",
    )


def enable_failsafe_mode(node):
    """Turn on failsafe mode, as the guide recommends: no task can pause Patroni once the quorum is lost."""
    execute(node, 'curl -sf -X PATCH -d "$1" 127.0.0.1:8008/config', '{"failsafe_mode": true}')
    until(lambda: "pg1" in execute(node, "curl -s 127.0.0.1:8008/failsafe; :"), "Patroni's failsafe mode")


def write_times(node):
    return [float(line) for line in execute(node, "cat /var/lib/postgresql/written 2>/dev/null; :").split()]


def patroni_log(node):
    return execute(node, "journalctl --sync; journalctl -q -u sql -o cat")


def assert_working(node, name, since):
    """Patroni has renewed its lease and was never demoted, and the API server writes. Return the longest gap in SQL."""
    await_patroni_cycle(node, f"after {name}")
    log = patroni_log(node)
    assert "demot" not in log.lower(), log[: log.lower().index("demot") + 500][-9000:]

    body = f'{{"metadata": {{"name": "after-{time.monotonic_ns()}"}}}}'
    create = (
        f"{KUBECTL}/api/v1/namespaces/default/configmaps -H 'Content-Type: application/json' -d \"$1\"; :"
    )
    until(lambda: "resourceVersion" in execute(node, create, body), f"the API server writes after {name}")

    times = [since, *(at for at in write_times(node) if at > since), time.time()]
    return max(after - before for before, after in pairwise(times))


def target_health(node):
    """Return the addresses of Prometheus' targets, each with its health."""
    targets = yaml.safe_load(execute(node, "curl -sf localhost:9090/api/v1/targets"))["data"]["activeTargets"]
    return {target["labels"]["instance"].rpartition(":")[0]: target["health"] for target in targets}


def packages(os, node, cache_name="applications", names=PACKAGES):
    """Return the .deb files of these packages and of the dependencies that the node lacks. They are downloaded once."""

    def fetch(work):
        (work / "status").write_text(execute(node, "cat /var/lib/dpkg/status"))
        options = ("-y", "--download-only", "--no-install-recommends", f"-oDir::State::status={work}/status")
        return downloads.apt_get(SUITES[os], work, "install", *options, *names)

    return sorted(downloads.cached_folder(f"{cache_name}-{SUITES[os]}", fetch).glob("*.deb"))


def kubernetes(cache_name="kubernetes", package="kubernetes-server", names=("kube-apiserver", "kubeadm")):
    """Return the paths of these programs from a package of conda-forge. They are downloaded once."""

    def fetch(work):
        if not shutil.which("micromamba"):
            pytest.skip("Kubernetes comes from conda-forge, and there is no micromamba here")
        words = ("create", "-y", "-q", "-p", work / "env", "-c", "conda-forge", f"{package}={KUBERNETES}")
        subprocess.run(["micromamba", *words], check=True, capture_output=True)
        (work / "kept").mkdir()
        for name in names:
            shutil.copy(work / "env/bin" / name, work / "kept")
        return work / "kept"

    folder = downloads.cached_folder(f"{cache_name}-{KUBERNETES}", fetch)
    return [folder / name for name in names]


def _newest_patroni():
    def fetch(work):
        words = ("install", "-q", "--no-deps", "--no-compile", f"patroni=={NEWEST_PATRONI}")
        subprocess.run(
            [sys.executable, "-m", "pip", *words, "--target", work / "kept"], check=True, capture_output=True
        )
        return work / "kept"

    folder = downloads.cached_folder(f"patroni-{NEWEST_PATRONI}", fetch)
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        tar.add(folder / "patroni", "patroni")
    return packed.getvalue()
