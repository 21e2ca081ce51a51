"""A real Patroni and a real API server, each with a unit. Starting them shows whether their settings work."""

import re
import secrets
import time
from dataclasses import dataclass, field, replace

import yaml

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import drive
from tests.cluster.applications import KUBECTL
from tests.matrix.mistakes import oracle
from tests.matrix.mistakes.certificates import CLIENT, Certificate, key_pem, new_key
from tests.matrix.mistakes.hand_made import UNPACK, pack_files
from tests.matrix.mistakes.setups import File

USER = "postgres"
FOLDER = "/etc/application"
CA = f"{FOLDER}/ca.pem"
CERTIFICATE = f"{FOLDER}/client.pem"
KEY = f"{FOLDER}/client.key"
CONFIG = f"{FOLDER}/patroni.yml"
UNIT = "/etc/systemd/system/application.service"
POSTGRES_PASSWORD = "never-to-be-shown"
_REMOVE = f"""systemctl kill -s KILL application; systemctl stop application; systemctl reset-failed
rm -rf {FOLDER} {UNIT}; systemctl daemon-reload"""
_LOG = "journalctl --sync; journalctl -q -o cat -n 12 -u application"


@dataclass(frozen=True)
class Application:
    """A program's settings for etcd, and its files.

    A subclass adds `title`, `command`, `patience`, the `own_files` that do not concern etcd, and the test `works`.
    """

    settings: dict
    files: dict
    variables: dict = field(default_factory=dict)
    options: tuple = ()
    """More lines of its unit."""

    def with_settings(self, **changes):
        """None removes a setting."""
        merged = self.settings | changes
        return replace(self, settings={name: value for name, value in merged.items() if value is not None})

    def with_files(self, changes):
        """None removes a file."""
        return replace(self, files={path: file for path, file in (self.files | changes).items() if file})

    def with_certificate(self, certificate):
        return self.with_files(_key_pair_files(certificate))

    def start(self, cluster):
        """Install and start the application, and return whether it works. If not, it is left in its failed state."""
        node = cluster.client
        remove_programs(node)
        name = secrets.token_hex(4)  # Patroni's member name: new for each start, so that no old key counts
        environment = "".join(f'Environment="{key}={value}"\n' for key, value in self.variables.items())
        environment += "".join(f"{option}\n" for option in self.options)
        unit = (
            f"[Service]\nUser={USER}\nRuntimeDirectory=application\n{environment}ExecStart={self.command}\n"
        )
        execute(node, UNPACK, pack_files({**self.files, **self.own_files(name), UNIT: File(unit.encode())}))
        execute(node, "systemctl daemon-reload; systemctl start application")
        deadline = time.monotonic() + self.patience
        while (
            time.monotonic() < deadline
            and execute(node, "systemctl is-active application; :").strip() == "active"
        ):
            if self.works(cluster, name):
                return True
            time.sleep(0.5)
        return False


@dataclass(frozen=True)
class Patroni(Application):
    """A Patroni without `bootstrap`, which only registers as a member, and waits for a leader."""

    section: str = "etcd3"
    typo: tuple = ("", "")
    """A typing mistake: a text in its configuration file, and what replaces that text."""
    root_login: tuple = ()
    """The options with which etcdctl logs in once auth is on."""

    title = "Patroni"
    command = f"/usr/local/bin/patroni {CONFIG}"
    patience = 15  # seconds to wait until it works

    @classmethod
    def working(cls, cluster):
        hosts = [f"{node.address}:2379" for node in cluster.lab.nodes]
        settings = {"hosts": hosts, "protocol": "https", "cacert": CA, "cert": CERTIFICATE, "key": KEY}
        return cls(settings, _files(cluster))

    def own_files(self, name):
        login = {"username": "postgres", "password": POSTGRES_PASSWORD}
        local = {
            "listen": "127.0.0.1:5432",
            "connect_address": "127.0.0.1:5432",
            "data_dir": "/run/application/data",
        }
        config = {
            "scope": "sql",
            "name": name,
            self.section: self.settings,
            "restapi": {"listen": "127.0.0.1:8008", "connect_address": "127.0.0.1:8008"},
            "postgresql": {
                **local,
                "bin_dir": "/usr/lib/postgresql/15/bin",
                "authentication": {"superuser": login, "replication": dict(login)},
            },
        }
        text = yaml.safe_dump(config, sort_keys=False).replace(*self.typo)
        return {CONFIG: File(text.encode(), mode=0o600, owner=USER)}

    def works(self, cluster, name):
        etcdctl = oracle.etcdctl_words(f"https://{cluster.lab.nodes[0].address}:2379", seconds=5)
        key = f"/service/sql/members/{name}"
        return key in execute(cluster.client, '"$@"', *etcdctl, *self.root_login, "get", key)


@dataclass(frozen=True)
class ApiServer(Application):
    title = "kube-apiserver"
    patience = 60  # it exits by itself after 20 s without etcd

    @classmethod
    def working(cls, cluster):
        servers = [f"https://{node.address}:2379" for node in cluster.lab.nodes]
        return cls(
            {"servers": servers, "cafile": CA, "certfile": CERTIFICATE, "keyfile": KEY}, _files(cluster)
        )

    @property
    def command(self):
        values = {
            name: ",".join(value) if isinstance(value, list) else value
            for name, value in self.settings.items()
        }
        key = f"{FOLDER}/accounts.key"
        flags = (
            *(f"--etcd-{name}={value}" for name, value in values.items()),
            *("--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none"),
            *("--cert-dir=/run/application", f"--token-auth-file={FOLDER}/tokens.csv"),
            *(f"--service-account-key-file={key}", f"--service-account-signing-key-file={key}"),
            *("--service-account-issuer=https://localhost", "--service-cluster-ip-range=10.96.0.0/16"),
        )
        return " \\\n  ".join(("/opt/kube-apiserver", *flags))

    def own_files(self, name):
        return {
            f"{FOLDER}/accounts.key": File(key_pem(new_key())),
            f"{FOLDER}/tokens.csv": File(b"lab,admin,1,system:masters\n"),
        }

    def works(self, cluster, name):
        return execute(cluster.client, f"{KUBECTL}/readyz/etcd; :") == "ok"


def client_certificate(cluster, name="application", **fields):
    return replace(Certificate(name, cluster.ca, usages=(CLIENT,)), **fields)


def _files(cluster):
    return {CA: File(cluster.ca.pem()), **_key_pair_files(client_certificate(cluster))}


def _key_pair_files(certificate):
    return {CERTIFICATE: File(certificate.pem()), KEY: File(key_pem(certificate.key), mode=0o600, owner=USER)}


def remove_programs(node):
    execute(node, _REMOVE)


def program_log(cluster):
    return execute(cluster.client, _LOG)[-1500:]


def check_from(cluster):
    """Run `check --from … -o json` with the applications' host, and assert that the output has no password."""
    done = drive.run(cluster.lab, "check", "--from", cluster.client.address, "-o", "json")
    assert done.code in (0, exit_codes.FAILED), done
    assert POSTGRES_PASSWORD not in done.out + done.err
    return done


def passing_nodes(done, value):
    """Name the members that pass in the row of `check --from` that has this value, such as a unit or a port."""
    passed = (row["message"] for row in done.json()["result"] if row["result"] == "pass")
    return [node for message in passed if value in message for node in re.findall(r"\bn\d\b", message)]
