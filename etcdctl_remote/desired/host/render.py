"""Render the templates of the files on a node.

Values are escaped here, once: `%` and `$` mean something to systemd, and a value with spaces or quotes
must stay one argument. Control characters are refused, so a value cannot add a line to a file.
"""

from collections.abc import Hashable, Iterator, Mapping
from contextlib import contextmanager
from functools import cache, lru_cache
from pathlib import Path
from typing import TYPE_CHECKING

from ...errors import UsageError
from ...local import presence
from ...values.untrusted import CONTROL
from ..etcd import logs
from ..inventory.model import ClusterSpec, NodeSpec, Version
from ..layout import Layout
from . import service
from .spec import Platform

if TYPE_CHECKING:
    import jinja2

UNIT = "etcd.service.j2"
LAST_SYSTEMD_WITH_ASSERTS = 252
"""The last systemd version seen to check `Assert…` when it restarts a service automatically; 257 does not."""
FOUNDING_ARGUMENTS = "--initial-cluster-state=existing $ETCDCTL_REMOTE_FIRST_START"
"""The arguments of a member that founds the cluster. Only its first start may have the state `new`.

Until the host's marker (a link) shows that the member has run, the variable holds `--initial-cluster-state=new`, and
etcd takes the last value. Later it is empty and adds no argument, so the member also starts if a drop-in clears it.
"""


def templates() -> Path:
    """Find the templates: inside the installed package, or at the top of a checkout."""
    package = Path(__file__).resolve().parents[2]
    inside = package / "templates"
    return inside if presence.is_dir(inside) else package.parent / "templates"


def unit_source() -> str:
    with _explain_mistakes(UNIT):
        return (templates() / UNIT).read_text("utf-8-sig")


def unit(cluster: ClusterSpec, flags: Mapping[str, str], digest: str, platform: Platform) -> str:
    """Render `etcd.service` for the member that these flags name. `digest` is a hash of all that etcd reads at start."""
    paths = cluster.paths
    service_options = cluster.service
    merged_with_ours = ("ReadWritePaths", "UnsetEnvironment", "Environment")  # passed separately below
    arguments = {name: escape_argument(f"--{name}={value}") for name, value in sorted(flags.items())}
    founding = flags["initial-cluster-state"] == "new"
    if founding:
        arguments["initial-cluster-state"] = FOUNDING_ARGUMENTS
    by_command = guards_by_command(platform.systemd, selinux=platform.selinux)
    # The template has lines of its own for these options. An empty line from the operator must clear only theirs.
    our_hooks = ("ExecStartPost", "ExecStartPre") if founding or by_command else ("ExecStartPost",)
    options = {
        key: _after_last_reset(lines) if key in our_hooks else lines for key, lines in service_options.items()
    }
    return _render(
        UNIT,
        name=flags["name"],
        cluster=cluster.name,
        mounts=_distinct(
            paths.data, paths.wal, *logs.directories(flags), *service_options.get("ReadWritePaths", ())
        ),
        marker=paths.marker,
        log=paths.wal_dir,
        user=cluster.user,
        digest=digest,
        environment=(*environment(cluster.version, platform.arch), *service_options.get("Environment", ())),
        unset=(*service.UNSET, *service_options.get("UnsetEnvironment", ())),
        bin=paths.bin,
        arguments=tuple(arguments.values()),
        founding=founding,
        first_start=Layout.FIRST_START,
        selinux=platform.selinux,
        guards_by_command=by_command,
        service=tuple(sorted((key, lines) for key, lines in options.items() if key not in merged_with_ours)),
    )


def guards_by_command(systemd: int, *, selinux: bool) -> bool:
    """Whether a command in `ExecStartPre`, and not `Assert…` alone, must keep a member from starting without its WAL.

    Under SELinux, systemd itself may not follow a link below a directory such as /data, so the unit's `Assert…`
    would miss a WAL that is there. A newer systemd skips `Assert…` on automatic restarts. Other hosts rely on the
    assertion alone, so that their units stay as they are.
    """
    return selinux or systemd > LAST_SYSTEMD_WITH_ASSERTS


def _after_last_reset(lines: tuple[str, ...]) -> tuple[str, ...]:
    """Keep an option's lines after the last empty one, as systemd would."""
    resets = [number for number, line in enumerate(lines, 1) if not line.strip()]
    return lines[max(resets, default=0) :]


def environment(version: Version, arch: str) -> tuple[str, ...]:
    """List the variables this release needs on this architecture.

    3.4 refuses arm64 without ETCD_UNSUPPORTED_ARCH; elsewhere it would warn of a variable it does not know.
    """
    return ("ETCD_UNSUPPORTED_ARCH=arm64",) if (version.minor_version, arch) == ("3.4", "arm64") else ()


def etcdctl_env(cluster: ClusterSpec, node: NodeSpec) -> str:
    """Render `etcdctl.env`: this node's own endpoint only.

    `snapshot save` refuses more than one endpoint, and a list of all members would change
    with every scale-out; `--cluster` asks all of them.
    """
    paths = cluster.paths
    endpoint = cluster.endpoint(node.bind_address)
    return _render("etcdctl.env.j2", bin=paths.bin, pki=paths.certificates, endpoint=endpoint)


def etcdctl_sh(cluster: ClusterSpec, *, login: bool = False) -> str:
    """Render the wrapper of etcdctl for people on the node. With `login`, it logs in with our password."""
    paths = cluster.paths
    file = f"{paths.certificates}/{Layout.LOGIN}" if login else ""
    return _render(
        "etcdctl.sh.j2",
        env=paths.etcdctl_env,
        bin=paths.bin,
        user=cluster.user,
        unset=service.UNSET,
        login=file,
    )


def backup_dropin(cluster: ClusterSpec, key: str) -> str:
    """Render the drop-in that gives the scheduled backup access to a key that only root can read."""
    return _render("etcd-backup.conf.j2", key=f"{cluster.paths.certificates}/{key}", user=cluster.user)


def backup(kind: str, **values: Hashable) -> str:
    """Render the script (`sh`), the `service` or the `timer` of a node's scheduled backups."""
    return _render(f"etcd-backup.{kind}.j2", **values)


_QUOTED = frozenset(" \t\"'\\;")
"""The characters for which an argument must be quoted, so that systemd reads it as one argument."""


@lru_cache(maxsize=1024)
def escape_argument(argument: str) -> str:
    """Write one argument of ExecStart so that systemd passes exactly this text.

    `%` starts a specifier and `$` a variable; a backslash or a quote would be taken for
    systemd's own. See systemd.service(5), "Command lines". ValueError on a control character.
    """
    _refuse_control(argument)
    text = argument.replace("\\", "\\\\").replace("%", "%%").replace("$", "$$")
    if text and _QUOTED.isdisjoint(text):
        return text
    return '"' + text.replace('"', '\\"') + '"'


def _refuse_control(value: object) -> None:
    """Refuse a value that could start a new line. Such a value is a bug in the caller."""
    if isinstance(value, tuple):
        for item in value:
            _refuse_control(item)
    elif isinstance(value, str) and CONTROL.search(value):
        raise ValueError(
            f"{value[:200]!r} has a control character and cannot be written into a file on a node"
        )


def _distinct(*paths: str | None) -> tuple[str, ...]:
    return tuple(dict.fromkeys(path for path in paths if path))


@cache
def _jinja_environment() -> jinja2.Environment:
    import jinja2  # noqa: PLC0415 (slow to load, and tasks that only read render nothing)

    return jinja2.Environment(
        loader=jinja2.FileSystemLoader(templates(), encoding="utf-8-sig"),
        undefined=jinja2.StrictUndefined,
        autoescape=False,  # no HTML here; `escape_argument` escapes the arguments
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
    )


@lru_cache(maxsize=1024)
def _render(template: str, /, **values: Hashable) -> str:
    """Fill in a template. The result is cached, because a run plans the same hosts again and again."""
    _refuse_control(tuple(values.values()))
    with _explain_mistakes(template):
        return _jinja_environment().get_template(template).render(values)


@contextmanager
def _explain_mistakes(template: str) -> Iterator[None]:
    import jinja2  # noqa: PLC0415

    hint = "correct the file, or take back your edit"
    try:
        yield
    except jinja2.TemplateSyntaxError as error:
        raise UsageError(f"{error.filename}:{error.lineno}: {error.message}", hint) from error
    except (jinja2.TemplateError, OSError, UnicodeError) as error:
        raise UsageError(f"{templates() / template} cannot be used: {error}", hint) from error
