"""The task for a cluster that another tool keeps running."""

from collections.abc import Callable
from pathlib import Path

from invoke.context import Context

from ..errors import UsageError
from .certificates import passphrase_from
from .runner.flags import command, helps
from .runner.inventory_choice import DEFAULT
from .runner.printed_commands import remember_inventory
from .runner.running import screen, user_interface


@command
@helps(
    cluster="the name for the cluster (required)",
    host="a host with a member, as SSH reaches it: [USER@]HOST[:PORT]; repeat the flag for each member (required)",
    user="the SSH user (default: from your OpenSSH configuration)",
    key="the SSH private key file (default: from your OpenSSH configuration)",
    known_hosts="the file of known host keys (default: from your OpenSSH configuration)",
    endpoint="the URL at which each host reaches its member (default: from etcd's settings)",
    inventory="the file to write; it must not exist (default: inventory.yaml)",
    run_by="chooses among several etcd on a host: NAME.service, docker:NAME or podman:NAME",
    data_dir="the member's data directory on each host, if nothing there points to it",
    root_password="with etcd's auth on: where to read root's password: ask, env:NAME or fd:NUMBER (default: ask)",  # noqa: S106
)
def attach(
    context: Context,
    cluster: str = "",
    host: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
    user: str = "",
    key: str = "",
    known_hosts: str = "",
    endpoint: str = "",
    root_password: str = "ask",  # noqa: S107 (where it comes from)
    run_by: str = "",
    data_dir: str = "",
    inventory: str = "",
    output: str = "text",
) -> None:
    """Use this program on a cluster that another tool runs.

    Finds etcd in a systemd unit, a static pod or a container, also if it is
    down, and writes an inventory. It changes no host. Then `status`, `backup`,
    `defrag` and the other tasks that need only etcd's API work.

    Example: `etcdctl-remote attach --cluster k8s --user ops --host cp1`
    """
    from ..desired.inventory import attached
    from ..desired.inventory.init import SshFlags
    from ..desired.inventory.model import MemberPlace
    from ..features.adoption.write_inventory import LookRequest
    from ..features.attach.attach import MemberChoice
    from ..features.attach.attach import attach as operation
    from ..features.attach.views import document, table

    place = MemberPlace(
        run_by=_check_flag("--run-by", attached.check_run_by, run_by),
        data_dir=_check_flag("--data-dir", attached.check_data_dir, data_dir),
    )
    choice = MemberChoice(_check_flag("--endpoint", attached.check_endpoint, endpoint), place)
    path = Path(inventory or DEFAULT).expanduser()
    with remember_inventory(str(path)):  # printed commands get `-i` with the new file
        out = screen(output)
    ui = user_interface(out)
    password = passphrase_from(root_password, ui.password, "--root-password")
    request = LookRequest(cluster, host, SshFlags(user, key, known_hosts=known_hosts), password)
    attached_cluster = operation(path, request, choice, ui)
    out.result(table(attached_cluster), document(attached_cluster))


def _check_flag(flag: str, check: Callable[[str], str], value: str) -> str | None:
    try:
        return check(value) if value else None
    except ValueError as error:
        raise UsageError(f"{flag}: {error}") from None
