"""Where the known platforms keep etcd, and their own commands for a restore and for certificates."""

import shlex
from collections.abc import Collection
from dataclasses import dataclass, replace

WITH_ETCDUTL = (  # advice for a restore by hand; `fill_in` replaces the names in braces, here and below
    'on each host, run "etcdutl snapshot restore FILE --data-dir NEW" with that member\'s --name and '
    "--initial-advertise-peer-urls, all members in --initial-cluster, and one new --initial-cluster-token for all. With "
    "etcdutl 3.5.10 or newer, add --bump-revision 1000000000 --mark-compacted. Then {stop}. Move {data}/member aside, put "
    "NEW/member in its place with the same owner, and start all members"
)
_CLUSTER_RESET = (
    "On one, run `sudo {program} server --cluster-reset --cluster-reset-restore-path=FILE --etcd-s3=false "
    "--data-dir={root}` with the absolute path of a snapshot, and on a new host with --token too. Without a path it "
    "keeps its own data. Start {unit} there. On the others, move {root}/server/db aside, and start {unit}"
)
_ROTATE = (
    "sudo systemctl stop {unit} && sudo {program} certificate rotate --service etcd --data-dir={root} && "
    "sudo systemctl start {unit}"
)


@dataclass(frozen=True)
class KnownPlatform:
    """A product that brings its own etcd."""

    name: str
    data: str
    """The data directory: below `root`, or inside the container."""
    unit: str = ""
    root: str = ""
    """The default of the platform's own `data-dir`. `data`, `config` and `manifest` are relative to it."""
    config: str = ""  # etcd's config file
    manifest: str = ""  # that of etcd's static pod
    image: str = ""
    """A part of the name of its image, or of the path of the program that the image starts."""
    label: str = ""  # a label of its container
    restore: str = ""
    """How its owner restores it. If this is set, no task stops or starts its members."""
    renew: str = ""
    """The command on a host that renews etcd's certificates there."""
    has_api_server: bool = False
    """Whether each host has an API server of Kubernetes that uses only the member there."""
    start_erases: bool = False
    """Whether its start script may delete the data directory, if `initial-cluster` has several members."""

    def root_of(self, data: str) -> str:
        return data.removesuffix(f"/{self.data}")

    def fill_in(self, text: str, data: str) -> str:
        """Complete `restore` or `renew` for the member with this data directory."""
        unit = self.unit.removesuffix(".service")
        return text.format(
            program=self.name.lower(),
            unit=unit,
            root=shlex.quote(self.root_of(data)),
            data=data,
            stop=f"run `sudo systemctl stop {unit}` on all hosts",
        )


PLATFORMS = (
    KnownPlatform(
        "k3s",
        unit="k3s.service",
        root="/var/lib/rancher/k3s",
        data="server/db/etcd",
        config="server/db/etcd/config",
        restore=f"{{stop}}. {_CLUSTER_RESET}",
        renew=_ROTATE,
        has_api_server=True,
    ),
    KnownPlatform(
        "RKE2",
        unit="rke2-server.service",
        root="/var/lib/rancher/rke2",
        data="server/db/etcd",
        config="server/db/etcd/config",
        manifest="agent/pod-manifests/etcd.yaml",
        restore=f"{{stop}}. That leaves etcd running, so run `sudo rke2-killall.sh` too. {_CLUSTER_RESET}",
        renew=_ROTATE,
        has_api_server=True,
    ),
    KnownPlatform(
        "k0s",
        unit="k0scontroller.service",
        root="/var/lib/k0s",
        data="etcd",
        restore='on a new controller, run `sudo k0s restore FILE` with an archive from "k0s backup", and join the others '
        f"to it. k0s takes no bare snapshot. If you have only that, {WITH_ETCDUTL}",
        renew="sudo systemctl restart {unit}",
        has_api_server=True,
    ),
    KnownPlatform(
        "the snap",
        unit="snap.etcd.etcd.service",
        root="/var/snap/etcd",
        data="current",
        config="common/etcd.conf.yml",
        restore=WITH_ETCDUTL,
    ),
    KnownPlatform(
        "RKE1",
        label="io.rancher.rke.container.name",
        data="/var/lib/rancher/etcd",
        restore='put the snapshot into /opt/rke/etcd-snapshots, and run "rke etcd snapshot-restore --name NAME" beside '
        "your cluster.yml",
    ),
    KnownPlatform("Bitnami", image="bitnami", data="/bitnami/etcd/data", start_erases=True),
)
BY_UNIT = {platform.unit: platform for platform in PLATFORMS if platform.unit}


def platform_of_container(
    image: str, program: str = "", labels: Collection[str] = ()
) -> KnownPlatform | None:
    """Recognise an image by its program too, because a copy in another registry may have any name."""
    for platform in PLATFORMS:
        if platform.label in labels or (platform.image and platform.image in f"{image} {program}"):
            return platform
    return None


def platform_of_unit(name: str, program: str) -> KnownPlatform | None:
    """Recognise k3s by its program too, because its installer lets users name the unit."""
    if program.endswith("/k3s"):
        return replace(BY_UNIT["k3s.service"], unit=name)
    return BY_UNIT.get(name)
