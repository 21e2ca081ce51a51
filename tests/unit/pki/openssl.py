"""A second certificate authority, made by the distribution's openssl."""

import functools
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

CA = "basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign,cRLSign\nsubjectKeyIdentifier=hash\n"
NO_SYSTEM_ROOTS = {"SSL_CERT_FILE": os.devnull}
"""`openssl x509` parses all of the system's roots at each start, which takes far longer than signing."""


def openssl(*words: object, stdin: bytes = b"") -> bytes:
    """Run openssl, and return its standard output."""
    argv = ["openssl", *map(str, words)]
    process = subprocess.run(
        argv, input=stdin, env=os.environ | NO_SYSTEM_ROOTS, capture_output=True, check=False
    )
    assert process.returncode == 0, (argv, process.stderr.decode())
    return process.stdout


@dataclass(frozen=True)
class CaFiles:
    """A CA on the disk: its certificate, its key, and the file of its whole chain."""

    certificate: Path
    key: Path
    chain: Path


@functools.cache
def _rsa(name: str, bits: str) -> bytes:
    """Generate an RSA key. It is cached by name, because it takes as long as a hundred keys of other types."""
    return openssl("genrsa", "-traditional", bits)


def key(path: Path, kind: str = "ec") -> Path:
    """Make a private key: `ec`, `ec384`, `ec521`, `rsa`, `rsa1024` or `ed25519`."""
    if kind.startswith("rsa"):
        path.touch(0o600)
        path.write_bytes(_rsa(path.name, kind.removeprefix("rsa") or "2048"))
    elif kind == "ed25519":
        openssl("genpkey", "-algorithm", "ed25519", "-out", path)
    else:
        curve = {"ec": "prime256v1", "ec384": "secp384r1", "ec521": "secp521r1"}[kind]
        openssl("ecparam", "-name", curve, "-genkey", "-out", path)
    return path


def root(
    folder: Path, name: str, *, kind: str = "ec", extensions: str = CA, options: tuple[str, ...] = ()
) -> CaFiles:
    """Make a self-signed CA; the certificate has openssl's text in front of it, as easy-rsa leaves it."""
    key_file = key(folder / f"{name}.key", kind)
    certificate = folder / f"{name}.crt"
    config = folder / f"{name}.cnf"
    config.write_text(f"[req]\ndistinguished_name=dn\nx509_extensions=v3\n[dn]\n[v3]\n{extensions}")
    pem = openssl(
        "req", "-x509", "-new", "-key", key_file, "-subj", f"/O=Example/CN={name}", "-config", config,
        "-days", "3650", "-text", *options,
    )  # fmt: skip
    certificate.write_bytes(pem)
    return CaFiles(certificate, key_file, certificate)


def intermediate(
    issuer: CaFiles, folder: Path, name: str, *, kind: str = "ec", extensions: str = CA, days: int = 1825
) -> CaFiles:
    """Make an intermediate CA, and a chain file that starts with its certificate."""
    key_file = key(folder / f"{name}.key", kind)
    csr = openssl("req", "-new", "-key", key_file, "-subj", f"/O=Example/CN={name}")
    certificate = folder / f"{name}.crt"
    chain = folder / f"{name}-chain.crt"
    certificate.write_bytes(sign(issuer, csr, folder, extensions, days=days))
    chain.write_bytes(certificate.read_bytes() + issuer.chain.read_bytes())
    return CaFiles(certificate, key_file, chain)


def sign(ca: CaFiles, csr: bytes, folder: Path, extensions: str = "", *, days: int = 365) -> bytes:
    """Sign a request; its own extensions are copied unless others are given."""
    config = folder / "sign.cnf"
    config.write_text(extensions)
    options = ("-extfile", config) if extensions else ("-copy_extensions", "copyall")
    return openssl(
        "x509", "-req", "-CA", ca.certificate, "-CAkey", ca.key, "-days", days, "-sha256", *options, stdin=csr
    )


def command(ca: CaFiles, folder: Path, *, with_chain: bool = True) -> list[str]:
    """Write a signing script around `openssl x509 -req`. With `with_chain`, it prints the chain after the leaf."""
    script = folder / f"sign-with-{ca.certificate.stem}"
    print_chain = f"cat {ca.chain}" if with_chain else ":"
    script.write_text(
        "#!/bin/sh\nset -e\n"
        "export SSL_CERT_FILE=/dev/null\n"  # see NO_SYSTEM_ROOTS
        f"openssl x509 -req -CA {ca.certificate} -CAkey {ca.key} -days $ETCDCTL_REMOTE_DAYS -sha256 "
        f"-copy_extensions copyall\n{print_chain}\n"
        f'echo "$ETCDCTL_REMOTE_NODE $ETCDCTL_REMOTE_KIND $ETCDCTL_REMOTE_USAGES $ETCDCTL_REMOTE_NAMES" >>{folder}/log\n'
    )
    script.chmod(0o700)
    return [str(script)]


_CRL_CONFIG = """
[ca]
default_ca = etcd
[etcd]
database = {folder}/index.txt
crlnumber = {folder}/crlnumber
default_md = sha256
default_crl_days = 30
certificate = {ca.certificate}
private_key = {ca.key}
crl_extensions = extensions
[extensions]
authorityKeyIdentifier = keyid
"""


def revoke(ca: CaFiles, certificate: Path, folder: Path) -> Path:
    """Revoke a certificate with the CA's key, and return the path of the CRL in PEM."""
    config = folder / "crl.cnf"
    crl = folder / "their.crl"
    config.write_text(_CRL_CONFIG.format(folder=folder, ca=ca))
    (folder / "index.txt").write_text("")
    (folder / "crlnumber").write_text("01\n")
    openssl("ca", "-config", config, "-revoke", certificate)
    openssl("ca", "-config", config, "-gencrl", "-out", crl)
    return crl
