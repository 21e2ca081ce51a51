"""Fill the lab's cache with etcd releases, from the first source that has them. Each use checks the archive."""

import fcntl
import gzip
import hashlib
import io
import shutil
import socket
import subprocess
import tarfile
import tempfile
import urllib.parse
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from etcdctl_remote.desired.inventory.model import ReleaseSpec, Version
from etcdctl_remote.engine.releases.acquire import acquire
from etcdctl_remote.errors import Failed, Problem
from etcdctl_remote.features.lab.machine import Say, arch, debian_mirror, ensure_program, quiet, sh
from etcdctl_remote.features.lab.releases import cache

BUILT_WITH_GO = ("3.5.37", "3.6.18", "3.7.5")
DEBIAN_SUITES = {"3.4.23": "bookworm", "3.5.16": "trixie", "3.5.30": "forky"}
"""Which Debian suite packages which etcd."""
FOR_TESTS = ("3.6.18", "3.5.37", "3.7.5", "3.4.23")
"""One of each minor version; the one that most tests need comes first."""
PROGRAMS = ("etcd", "etcdctl", "etcdutl")
OFFICIAL_SECONDS = 3.0  # how long to wait for a connection to the official site


def archive_name(version: str, machine: str = "") -> str:
    """The official name of the archive for an architecture, this machine's by default."""
    return f"etcd-v{version}-linux-{machine or arch()}.tar.gz"


def _machine_of(name: str) -> str:
    return name.removesuffix(".tar.gz").rpartition("-")[2]  # such as `amd64`


def ensure(version: str, dest: Path | None = None, say: Say = quiet, machine: str = "") -> Path:
    """Fetch a release's archive from the first source that answers, unless it is cached. Return its path.

    `machine` is an architecture by its official name, such as `amd64` or `arm64`. The default is this machine's.

    Raises Failed if no source gives it. The error's `hosts` then has the reason of each source.
    """
    Version.parse(version)
    folder = (dest or cache()) / f"v{version}"
    folder.mkdir(parents=True, exist_ok=True)
    with _lock_folder(folder):
        archive = folder / archive_name(version, machine)
        if not _is_intact(archive):
            _obtain(version, archive, say)
    return archive


@contextmanager
def _lock_folder(folder: Path) -> Iterator[None]:
    """Keep two runs from making the same release at once."""
    with (folder / ".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def _is_intact(archive: Path) -> bool:
    sums = archive.with_name("SHA256SUMS")
    if not archive.is_file() or not sums.is_file():
        return False
    return f"{_sha256(archive)}  {archive.name}" in sums.read_text(encoding="ascii").splitlines()


def _sha256(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def _obtain(version: str, archive: Path, say: Say) -> None:
    """Try each source in turn. A source gets the version and the archive's name, and writes that file into a folder."""
    sources: dict[str, Callable[[str, str, Path, Say], None]] = {
        "official": _download_official,
        "debian": _repack_debian,
        "go modules": _build_with_go,
    }
    reasons: dict[str, str] = {}
    for name, source in sources.items():
        with tempfile.TemporaryDirectory(prefix=".making-", dir=archive.parent) as work:
            try:
                source(version, archive.name, Path(work), say)
            except (Problem, OSError) as error:
                reasons[name] = error.message if isinstance(error, Problem) else str(error)
                continue
            _publish(Path(work), archive)
            say(f"etcd {version} is ready (source: {name})")
            return
    hint = "put the archive and SHA256SUMS in that folder by hand, or install a Go toolchain"
    raise Failed(f"cannot get etcd {version} from any source (folder: {archive.parent})", hint, reasons)


def _publish(work: Path, archive: Path) -> None:
    """Move the finished archive into place, and then replace its line in SHA256SUMS."""
    new_archive = work / archive.name
    line = f"{_sha256(new_archive)}  {archive.name}\n"
    new_archive.replace(archive)
    published = archive.with_name("SHA256SUMS")
    published_lines = (
        published.read_text(encoding="ascii").splitlines(keepends=True) if published.exists() else []
    )
    sums = work / "SHA256SUMS"
    other_lines = [other for other in published_lines if not other.endswith(f"  {archive.name}\n")]
    sums.write_text("".join([*other_lines, line]), "ascii")
    sums.replace(published)


# -- the official address ------------------------------------------------------------------


def _download_official(version: str, name: str, work: Path, say: Say) -> None:
    """Download the official archive. Test the connection first, to fail fast if there is no route."""
    official = ReleaseSpec()
    _require_reachable(urllib.parse.urlsplit(official.url).hostname or "")
    acquire(official, Version.parse(version), _machine_of(name), work, say).path.replace(work / name)


def _require_reachable(host: str) -> None:
    try:
        socket.create_connection((host, 443), OFFICIAL_SECONDS).close()
    except OSError as error:
        raise Failed(f"{host} does not respond: {error}") from error


# -- Go modules ----------------------------------------------------------------------------


def _build_with_go(version: str, name: str, work: Path, say: Say) -> None:
    """Build the three programs from their modules.

    `go install path@version` refuses modules with replace directives, so a tiny module of our
    own requires them. The programs are static, as the official ones are.
    """
    if Version.parse(version) < Version(3, 5, 0):
        raise Failed("etcd before 3.5 cannot be built from Go modules")
    go = find_go()
    machine = _machine_of(name)
    say(f"building etcd {version} for {machine} from Go modules (takes minutes, only the first time)")
    source = work / "source"
    source.mkdir()
    (source / "go.mod").write_text("module lab\n\ngo 1.21\n", encoding="ascii")
    env = {"CGO_ENABLED": "0", "GOFLAGS": "-mod=mod", "GOWORK": "off", "GOARCH": machine, "GOGC": "400"}
    modules = ["go.etcd.io/etcd/server/v3", "go.etcd.io/etcd/etcdctl/v3", "go.etcd.io/etcd/etcdutl/v3"]
    nice = ["nice", "-n", "10", go]
    sh([*nice, "get", *(f"{module}@v{version}" for module in modules)], cwd=source, env=env)
    tree = work / "tree"
    tree.mkdir()
    # The linker would drop debug information, so none is made. That and the high GOGC save a quarter of the time.
    flags = ["-trimpath", "-buildvcs=false", "-gcflags=all=-dwarf=false -c=1", "-ldflags=-s -w"]
    for program, module in zip(PROGRAMS, modules, strict=True):
        sh([*nice, "build", *flags, "-o", str(tree / program), module], cwd=source, env=env, timeout=1800)
    _pack(name, tree, work, "Built from the Go modules of the release.")


def find_go() -> str:
    """Find a Go toolchain; never installs one, the distributions' are too old for etcd."""
    for place in (shutil.which("go"), "/usr/local/go/bin/go", "/usr/lib/go/bin/go"):
        if place and Path(place).exists():
            return place
    raise Failed("no Go toolchain on this machine")


# -- Debian --------------------------------------------------------------------------------


def _repack_debian(version: str, name: str, work: Path, say: Say) -> None:
    """Repack Debian's packages. apt runs with its own folders, so the machine's apt is not changed."""
    suite = DEBIAN_SUITES.get(version)
    if suite is None:
        raise Failed(f"no known Debian suite has etcd {version}")
    if name != archive_name(version):
        raise Failed("only this machine's own architecture is taken from Debian")
    mirror = debian_mirror()
    if mirror is None:
        raise Failed("this machine has no Debian package source")
    say(f"fetching etcd {version} from Debian {suite}")
    apt = _private_apt(mirror, suite, work / "apt")
    sh([*apt, "update", "-q"])
    debs = work / "debs"
    debs.mkdir()
    sh([*apt, "download", "-q", "etcd-server", "etcd-client"], cwd=debs)
    for deb in debs.glob("*.deb"):
        sh([ensure_program("dpkg-deb", "dpkg"), "-x", str(deb), str(work / "root")])
    tree = work / "tree"
    tree.mkdir()
    for program in PROGRAMS:
        with suppress(FileNotFoundError):
            shutil.copy(work / "root/usr/bin" / program, tree / program)
    _require_version(version, tree)
    _pack(name, tree, work, f"Repacked from Debian {suite}.")


def _private_apt(mirror: str, suite: str, home: Path) -> list[str]:
    """An apt-get that keeps its lists and cache under `home` and knows one suite."""
    for folder in ("lists/partial", "cache/archives/partial", "empty"):
        (home / folder).mkdir(parents=True)
    keyring = "/usr/share/keyrings/debian-archive-keyring.gpg"
    (home / "sources.list").write_text(f"deb [signed-by={keyring}] {mirror} {suite} main\n", encoding="ascii")
    options = {
        "Dir::Etc::sourcelist": home / "sources.list",
        "Dir::Etc::sourceparts": home / "empty",
        "Dir::State::lists": home / "lists",
        "Dir::Cache": home / "cache",
        "APT::Sandbox::User": "root",
    }
    return ["apt-get", *(f"-o{key}={value}" for key, value in options.items())]


def _require_version(version: str, tree: Path) -> None:
    process = subprocess.run([str(tree / "etcd"), "--version"], capture_output=True, text=True, check=False)
    first_line = process.stdout.splitlines()[:1]
    if first_line != [f"etcd Version: {version}"]:
        raise Failed(f"the package contains {first_line or process.stderr.strip()}, not {version}")


def _pack(name: str, tree: Path, work: Path, origin: str) -> None:
    """Write the archive as upstream lays it out; the same programs give the same bytes."""
    top = name.removesuffix(".tar.gz")
    with (
        (work / name).open("wb") as raw,
        gzip.GzipFile(fileobj=raw, mode="wb", mtime=0, filename="") as packed,
        tarfile.open(fileobj=packed, mode="w", format=tarfile.GNU_FORMAT) as tar,
    ):
        _add_to_tar(tar, top, content=None, mode=0o755)
        _add_to_tar(tar, f"{top}/README.md", f"# {top}\n\n{origin}\n".encode(), 0o644)
        for program in sorted(path.name for path in tree.iterdir()):
            _add_to_tar(tar, f"{top}/{program}", (tree / program).read_bytes(), 0o755)


def _add_to_tar(tar: tarfile.TarFile, name: str, content: bytes | None, mode: int) -> None:
    entry = tarfile.TarInfo(name)
    entry.mode = mode
    entry.type = tarfile.DIRTYPE if content is None else tarfile.REGTYPE
    entry.size = len(content or b"")
    tar.addfile(entry, io.BytesIO(content) if content is not None else None)
