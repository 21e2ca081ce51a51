"""A real kube-apiserver and kube-controller-manager, as processes on this machine's loopback.

There is no scheduler and no kubelet, so Pods stay pending. To try a task by hand, start both for an etcd:
`python -m tests.cluster.control_plane FOLDER --etcd-servers=URL …`. kubectl can then use `FOLDER/kubeconfig`.
"""

import base64
import http.client
import json
import os
import secrets
import signal
import ssl
import subprocess
import sys
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from tests.ports import free_port
from tests.waiting import PATIENCE, until

from . import applications


def programs():
    return applications.kubernetes("control-plane", names=("kube-apiserver", "kube-controller-manager"))


class ControlPlane:
    """The files of both programs, and a client with all rights."""

    def __init__(self, folder, etcd_flags):
        self.folder = folder
        self.etcd_flags = etcd_flags
        self.port = free_port()
        self.token = secrets.token_hex()
        self.ca = folder / "apiserver.crt"
        folder.mkdir(mode=0o700, exist_ok=True)
        (folder / "tokens.csv").write_text(f"{self.token},admin,1,system:masters\n")
        (folder / "kubeconfig").write_text(json.dumps(self._kubeconfig()))
        if not (folder / "accounts.key").exists():
            (folder / "accounts.key").write_bytes(_private_key())

    def _kubeconfig(self):
        cluster = {"server": f"https://127.0.0.1:{self.port}", "certificate-authority": str(self.ca)}
        return {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "lab", "cluster": cluster}],
            "users": [{"name": "lab", "user": {"token": self.token}}],
            "contexts": [{"name": "lab", "context": {"cluster": "lab", "user": "lab"}}],
            "current-context": "lab",
        }

    @contextmanager
    def running(self, *api_flags):
        """Run both programs, and wait until the controllers work."""
        api_server, manager = programs()
        with ExitStack() as stack:
            stack.enter_context(self._process(api_server, *self._api_flags(), *api_flags))
            until(self._is_ready, lambda: self.log(api_server.name)[-3000:], pause=0.5)
            stack.enter_context(self._process(manager, *self._manager_flags()))
            until(
                lambda: "Caches are synced" in self.log(manager.name),
                lambda: self.log(manager.name)[-3000:],
                pause=0.5,
            )
            yield self

    def _api_flags(self):
        key = self.folder / "accounts.key"
        return (
            *self.etcd_flags,
            *("--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none"),
            *(f"--secure-port={self.port}", f"--cert-dir={self.folder}"),
            *(f"--token-auth-file={self.folder}/tokens.csv", "--authorization-mode=RBAC"),
            *(f"--service-account-key-file={key}", f"--service-account-signing-key-file={key}"),
            *("--service-account-issuer=https://localhost", "--service-cluster-ip-range=10.96.0.0/16"),
        )

    def _manager_flags(self):
        """With `-v=2`, the garbage collector logs each deletion as "Deleting item"."""
        return (
            *(f"--kubeconfig={self.folder}/kubeconfig", "--leader-elect=false", "--secure-port=0", "-v=2"),
            *(f"--service-account-private-key-file={self.folder}/accounts.key", f"--root-ca-file={self.ca}"),
        )

    @contextmanager
    def _process(self, program, *flags):
        with (self.folder / f"{program.name}.log").open("wb") as log:
            process = subprocess.Popen([program, *flags], stdout=log, stderr=log, env={})
        try:
            yield
        finally:
            process.kill()
            process.wait()

    def log(self, program):
        return (self.folder / f"{program}.log").read_text(errors="replace")

    def _is_ready(self):
        with suppress(OSError, http.client.HTTPException):
            status, _ = self.request("GET", "/readyz")
            return status == 200
        return False

    def request(self, method, path, body=None):
        """Return the status and the text of the answer."""
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        context = ssl.create_default_context(cafile=self.ca)
        connection = http.client.HTTPSConnection("127.0.0.1", self.port, timeout=PATIENCE, context=context)
        with closing(connection):
            connection.request(method, path, json.dumps(body) if body else None, headers)
            answer = connection.getresponse()
            return answer.status, answer.read().decode()

    def ask(self, method, path, body=None):
        """Make a request that must succeed."""
        status, text = self.request(method, path, body)
        assert status < 300, (method, path, text)
        return json.loads(text)

    def exists(self, path):
        status, text = self.request("GET", path)
        assert status in (200, 404), text
        return status == 200

    def encrypting(self, *key_names):
        """Return the API server's flag that encrypts Secrets with the first of these keys, and reads all."""
        keys = [{"name": name, "secret": self._encryption_key(name)} for name in key_names]
        config = {
            "apiVersion": "apiserver.config.k8s.io/v1",
            "kind": "EncryptionConfiguration",
            "resources": [{"resources": ["secrets"], "providers": [{"aesgcm": {"keys": keys}}]}],
        }
        (self.folder / "encryption.json").write_text(json.dumps(config))
        return f"--encryption-provider-config={self.folder}/encryption.json"

    def _encryption_key(self, name):
        path = self.folder / f"{name}.aes"
        if not path.exists():
            path.write_bytes(base64.b64encode(os.urandom(32)))
        return path.read_text()


def _private_key():
    key = ec.generate_private_key(ec.SECP256R1())
    encoding = (serialization.Encoding.PEM, serialization.PrivateFormat.TraditionalOpenSSL)
    return key.private_bytes(*encoding, serialization.NoEncryption())


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with (
        suppress(KeyboardInterrupt),
        ControlPlane(Path(sys.argv[1]).absolute(), sys.argv[2:]).running() as plane,
    ):
        print(f"export KUBECONFIG={plane.folder}/kubeconfig    # Ctrl-C stops both programs", flush=True)
        signal.pause()
