"""Download Debian's etcd packages on this machine, and offer them from a folder to nodes that reach no mirror."""

import hashlib
import subprocess

from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.image import SUITES

from . import downloads

VERSIONS = {"debian12": "3.4.23", "debian13": "3.5.16"}
NAMES = ("etcd-server", "etcd-client")
MIRROR = "/srv/mirror"


def download(os):
    """Return the packages of a system, with the one dependency that a node lacks."""

    def fetch(work):
        return downloads.apt_get(SUITES[os], work, "download", *NAMES, "pipexec")

    return sorted(downloads.cached_folder(f"packages-{SUITES[os]}", fetch).glob("*.deb"))


def build_of(package):
    return _run("dpkg-deb", "-f", package, "Version").strip()


def rebuild(packages, folder):
    """Repack etcd's packages under a higher Debian revision, as a security update would."""
    for package in (candidate for candidate in packages if candidate.name.startswith(NAMES)):
        tree = folder / package.stem
        build = build_of(package)
        _run("dpkg-deb", "-R", package, tree)
        control = tree / "DEBIAN/control"
        control.write_text(control.read_text().replace(f"Version: {build}", f"Version: {build}+fix1"))
        _run("dpkg-deb", "-Zzstd", "-z1", "-b", tree, folder / f"{package.name.split('_')[0]}_rebuilt.deb")
    return sorted(folder.glob("*.deb"))


def offer(node, packages):
    """Make these packages the only ones in the node's mirror. This does not run `apt-get update`."""
    execute(node, f"rm -rf {MIRROR} /etc/apt/sources.list.d/*; mkdir -p {MIRROR}")
    index = []
    for package in packages:
        content = package.read_bytes()
        write(node, f"{MIRROR}/{package.name}", content)
        sums = f"Filename: ./{package.name}\nSize: {len(content)}\nSHA256: {hashlib.sha256(content).hexdigest()}\n"
        index.append(_run("dpkg-deb", "-f", package) + sums)
    write(node, f"{MIRROR}/Packages", "\n".join(index).encode())
    write(node, "/etc/apt/sources.list", f"deb [trusted=yes] copy:{MIRROR} ./\n".encode())


def _run(*words):
    return subprocess.run(list(map(str, words)), check=True, capture_output=True, text=True).stdout
