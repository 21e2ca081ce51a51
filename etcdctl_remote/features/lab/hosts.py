"""Containers that act as hosts: create them, wait for their boot, and run commands in them without SSH."""

import hashlib
import io
import ipaddress
import os
import secrets
import shutil
import struct
import subprocess
import tarfile
import time
from collections.abc import Mapping, Sequence
from pathlib import Path, PurePosixPath
from typing import Any

from docker import APIClient, DockerClient
from docker.errors import APIError, NotFound
from docker.models.networks import Network
from docker.types import IPAMConfig, IPAMPool, Ulimit

from ...errors import Failed, TimedOut
from ...local import presence
from . import image
from .engine import connect
from .machine import max_open_files
from .model import LabNode, Shape, each
from .scripts import script

LABEL = "etcdctl-remote.lab"
STATE = f"{LABEL}.state"
"""The label with the folder of the lab's files. That folder and the name together identify a lab."""
BOOT_SECONDS = 60.0
NETWORK_TRIES = 5
CAPABILITIES = ["SYS_ADMIN", "NET_ADMIN", "NET_RAW", "SYS_NICE", "SYS_PTRACE", "IPC_LOCK"]
"""What systemd, iptables and etcd need. No SYS_TIME, because a node shares the machine's clock."""
_INIT_IN_OWN_CGROUP = "umount -R /sys/fs/cgroup && mount -t cgroup2 none /sys/fs/cgroup && exec /sbin/init"


def start_all(name: str, shape: Shape, folder: Path, images: Mapping[str, str]) -> None:
    """Start the hosts on a new network. `images` has the tag of each system."""
    client = connect()
    labels = {LABEL: name, f"{LABEL}.os": shape.os, STATE: str(folder)}
    labels[f"{LABEL}.disks"] = ",".join(shape.disks)
    if shape.owner:
        labels[f"{LABEL}.owner"] = shape.owner
    network, subnet4, subnet6 = _create_network(client, name, labels)
    names = [f"n{index}" for index in range(1, shape.nodes + 1)]
    if shape.jump:
        names.append("jump")
    folder_hash = hashlib.sha256(str(folder).encode()).hexdigest()[:6]
    public_key = (folder / "id_ed25519.pub").read_text(encoding="ascii")

    def start(index: int) -> None:
        address = str(subnet4[11 + index])  # n1 gets .11, and ::11 with IPv6
        address6 = str(subnet6[0x11 + index]) if subnet6 else ""
        node_labels = {
            f"{LABEL}.node": names[index],
            f"{LABEL}.address": address,
            f"{LABEL}.address6": address6,
        }
        system = shape.systems[index % len(shape.systems)]
        node = client.api.create_container(
            images[system],
            command=["sh", "-c", _INIT_IN_OWN_CGROUP] if shape.own_cgroups else None,
            name=f"{name}-{folder_hash}-{names[index]}",  # other folders may have a lab of this name
            hostname=names[index],
            labels=labels | node_labels,
            stop_signal="SIGRTMIN+3",  # has systemd shut down
            host_config=_host_config(client, shape, system),
            networking_config=_endpoint(client, network, address, address6),
        )
        client.api.put_archive(node["Id"], "/", _authorized_keys_archive(public_key))
        client.api.start(node["Id"])

    each(range(len(names)), start)


def _endpoint(client: DockerClient, network: str, address: str, address6: str) -> Any:
    """Pin a container's addresses: the engine's own choice may change at a reboot."""
    endpoint: Any = client.api.create_endpoint_config(ipv4_address=address, ipv6_address=address6 or None)
    return client.api.create_networking_config({network: endpoint})  # type: ignore[arg-type]


def _host_config(client: DockerClient, shape: Shape, system: str) -> dict[str, Any]:
    """Return the settings with which a container works as a host, without --privileged."""
    tmpfs = {"/run": "", "/run/lock": "", "/tmp": "exec"}  # noqa: S108 - inside the node
    tmpfs |= {path: f"exec,mode=755,size={size}m" for path, size in shape.disks.items()}
    open_files_limit = max_open_files()
    cgroups: dict[str, Any] = {"cgroupns": "private"} if shape.own_cgroups else _cgroups(client, system)
    config: dict[str, Any] = client.api.create_host_config(
        cap_add=CAPABILITIES,
        security_opt=["seccomp=unconfined", "apparmor=unconfined"],
        restart_policy={"Name": "unless-stopped"},  # a reboot ends the container
        tmpfs=tmpfs,
        ulimits=[Ulimit(name="nofile", soft=open_files_limit, hard=open_files_limit)],
        **cgroups,
    )
    return config


def _cgroups(client: DockerClient, os_name: str) -> dict[str, Any]:
    """Return the node's cgroup settings, which depend on the engine's cgroup version and on the node's systemd.

    A node gets the machine's cgroup tree, in which each container is a branch. Only Debian 12 boots with a v1 tree.
    From systemd 257 (Debian 13) on, a node needs the v2 tree, which a hybrid machine has under `unified`.
    """
    tree = Path("/sys/fs/cgroup")
    if str(client.info().get("CgroupVersion", "1")) == "1" and os_name != "debian12":
        tree /= "unified"
        if not presence.is_dir(tree):
            raise Failed(f"{os_name} needs cgroup v2, and this machine has only v1", "use --os debian12")
    return {"cgroupns": "host", "binds": [f"{tree}:/sys/fs/cgroup:rw"]}


def _create_network(
    client: DockerClient, name: str, labels: Mapping[str, str]
) -> tuple[str, ipaddress.IPv4Network, ipaddress.IPv6Network | None]:
    """Make a bridge with fixed subnets, so that addresses survive reboots. It has IPv6 too, if possible."""
    seed = hashlib.sha256(name.encode()).digest()  # the name chooses the subnets
    network = f"etcdctl-remote-{name}-{secrets.token_hex(3)}"
    last_error: Exception | None = None
    for attempt in range(40):  # a subnet may be taken, so try 10.201.X.0 to 10.240.X.0 in turn
        subnet4 = ipaddress.IPv4Network(f"10.{201 + (seed[0] + attempt) % 40}.{seed[1]}.0/24")
        subnet6 = ipaddress.IPv6Network(f"fd{seed[2]:02x}:{seed[3:5].hex()}:{seed[5:7].hex()}:{attempt}::/64")
        ipv6_choices = (True, False) if presence.exists(Path("/proc/net/if_inet6")) else (False,)
        for with_ipv6 in ipv6_choices:
            pools = [IPAMPool(subnet=str(subnet4))]
            if with_ipv6:
                pools.append(IPAMPool(subnet=str(subnet6)))
            try:
                client.networks.create(
                    network,
                    driver="bridge",
                    enable_ipv6=with_ipv6,
                    ipam=IPAMConfig(pool_configs=pools),
                    labels=dict(labels),
                    check_duplicate=True,
                )
            except APIError as error:
                last_error = error
                continue
            return network, subnet4, subnet6 if with_ipv6 else None
    raise Failed(f"the container engine cannot create a network for lab {name}: {last_error}") from last_error


def remove_network(network: Network) -> bool:
    """Remove a lab's network after its containers are gone; False if the engine refuses.

    When many containers end at once, engine 20.10 can lose count of a network's endpoints and
    keeps it, empty, until the engine itself restarts. It costs nothing but its subnet.
    """
    for _ in range(NETWORK_TRIES):
        try:
            network.remove()
        except NotFound:
            return True
        except APIError:
            time.sleep(0.3)
        else:
            return True
    return False


def _authorized_keys_archive(public_key: str) -> bytes:
    """Pack the public key for root, ops and admin into a tar, which is how the engine takes files."""
    packed = io.BytesIO()
    homes = {"root": 0, "home/ops": image.OPS_UID, "home/admin": image.ADMIN_UID}
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for home, uid in homes.items():
            entry = tarfile.TarInfo(f"{home}/.ssh/authorized_keys")
            entry.size = len(public_key)
            entry.mode = 0o600
            entry.uid = uid
            entry.gid = uid
            tar.addfile(entry, io.BytesIO(public_key.encode("ascii")))
    return packed.getvalue()


def await_boot(node: LabNode) -> str:
    """Wait until systemd has come up and sshd listens, and return the public host keys."""
    deadline = time.monotonic() + BOOT_SECONDS
    last_error = ""
    while time.monotonic() < deadline:
        try:
            return execute(node, script("ready"))
        except Failed as error:
            last_error = error.message
            _require_running(node)
            time.sleep(0.2)
    message = f"{node.name} did not come up within {BOOT_SECONDS:.0f} s: {last_error}"
    raise TimedOut(message, f"see `docker logs {node.container}`")


def _require_running(node: LabNode) -> None:
    handle = node.handle()
    if handle.status == "exited":
        last_lines = handle.logs(tail=3).decode(errors="replace").strip()
        hint = "the inotify limit is a common cause: run `sysctl fs.inotify.max_user_instances=1024`"
        raise Failed(f"{node.name} stopped while booting: {last_lines or 'no message'}", hint)


def execute(node: LabNode, script: str, *args: str) -> str:
    """Run a shell script as root on a node, without SSH: for set-up only. Raise Failed if it fails."""
    argv = ("sh", "-c", script, "sh", *args)
    out, err, status = _run_by_nsenter(node, argv) or _run_by_engine(node, argv)
    if status:
        message = (err or out).strip() or "no message"
        raise Failed(f"{node.name}: {script.splitlines()[0][:60]}: exit {status}: {message}")
    return out


def _run_by_nsenter(node: LabNode, argv: Sequence[str]) -> tuple[str, str, int] | None:
    """Run a command in the node's namespaces, ten times faster than through the engine; None if not possible.

    This works as root on the engine's own machine, where the node's process has the container's id in its cgroup.
    """
    nsenter = shutil.which("nsenter")
    if nsenter is None or os.geteuid() != 0:
        return None
    container = node.handle()
    state = container.attrs["State"]
    groups = Path(f"/proc/{state['Pid']}/cgroup")
    if (
        state["Status"] != "running"
        or not presence.is_file(groups)
        or str(container.id) not in groups.read_text()
    ):
        return None
    namespaces = ("--mount", "--uts", "--ipc", "--net", "--pid", "--root", "--wd")
    # A shell waits for the command. nsenter would stop with it when a shutdown stops all processes, and never go on.
    waiting_shell = ("sh", "-c", '"$@"; exit', "sh")
    process = subprocess.run(  # noqa: S603 - the lab's own scripts
        [nsenter, "--no-fork", "--target", str(state["Pid"]), *namespaces, "--", *waiting_shell, *argv],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        check=False,
        env={"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root"},
    )
    return (
        process.stdout.decode(errors="replace"),
        process.stderr.decode(errors="replace"),
        process.returncode,
    )


def _run_by_engine(node: LabNode, argv: Sequence[str]) -> tuple[str, str, int]:
    api = connect().api
    try:
        exec_id = api.exec_create(node.container, list(argv))["Id"]
        out, err = _split_streams(_start_and_read(api, exec_id))
        return out, err, _await_exit_code(api, exec_id)
    except APIError as error:
        raise Failed(f"{node.name}: {error.explanation or error}") from error


def _start_and_read(api: APIClient, exec_id: str) -> bytes:
    """Start a command that the engine has prepared, and read all its output as the body of a plain HTTP answer.

    The SDK's own way takes over the socket, and loses what has been read ahead with the headers.
    """
    url = f"{api.base_url}/v{api.api_version}/exec/{exec_id}/start"
    answer = api.post(url, json={"Detach": False, "Tty": False}, timeout=None)
    if not answer.ok:
        raise Failed(
            f"the container engine did not run the command: {answer.status_code} {answer.text.strip()}"
        )
    return answer.content


def _await_exit_code(api: APIClient, exec_id: str) -> int:
    """Return the exit code; the engine may close the streams a moment before it knows."""
    for _ in range(250):
        status: int | None = api.exec_inspect(exec_id)["ExitCode"]
        if status is not None:
            return status
        time.sleep(0.02)
    raise Failed("the container engine did not report the command's exit code")


def _split_streams(packed: bytes) -> tuple[str, str]:
    """Separate standard output and error. Each frame has a stream number, a length and the data."""
    stdout = bytearray()
    stderr = bytearray()
    by_number = {1: stdout, 2: stderr}
    offset = 0
    while offset + 8 <= len(packed):
        stream, size = struct.unpack_from(">BxxxL", packed, offset)
        by_number[stream] += packed[offset + 8 : offset + 8 + size]
        offset += 8 + size
    return stdout.decode(errors="replace"), stderr.decode(errors="replace")


def write(node: LabNode, path: str, content: bytes, mode: int = 0o644) -> None:
    """Put a file on a node, owned by root, without SSH."""
    place = PurePosixPath(path)
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        entry = tarfile.TarInfo(place.name)
        entry.size = len(content)
        entry.mode = mode
        tar.addfile(entry, io.BytesIO(content))
    if not node.handle().put_archive(str(place.parent), packed.getvalue()):
        raise Failed(f"{node.name}: the container engine could not write {path}")
