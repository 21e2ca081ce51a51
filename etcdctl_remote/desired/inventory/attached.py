"""The keys of an inventory with `managed: false` (an *attached* cluster, which another tool runs), and their checks."""

import posixpath
import re
from collections.abc import Iterator, Mapping
from typing import Annotated
from urllib.parse import urlsplit

from pydantic import AfterValidator, Field

from ...values import untrusted
from .schema_types import RemotePath, Section, Source
from .yamltree import InventoryFault, mapping, staying

ONLY_ATTACHED = ("cluster_id", "attach")
ONLY_MANAGED = ("settings", "service", "paths", "listen", "user", "pki", "auth", "clients")


def check_endpoint(text: str) -> str:
    url = untrusted.url(text.rstrip("/"))
    if not (url.startswith("http") and urlsplit(url).port):
        raise ValueError(f"{text!r} is not an endpoint; expected a URL such as https://127.0.0.1:2379")
    return url


def check_run_by(text: str) -> str:
    is_container = re.fullmatch(f"(docker|podman):{untrusted.MEMBER.pattern}", text)
    is_manifest = text.startswith("/") and text.isprintable()  # of a Kubernetes static pod
    if not (is_container or is_manifest or untrusted.SERVICE.fullmatch(text)):
        raise ValueError(
            f"{text!r} is not a unit or a container; expected NAME.service, docker:NAME, podman:NAME, or a manifest's path"
        )
    return text


def check_data_dir(text: str) -> str:
    """Check a directory that another tool has chosen, so it may have spaces."""
    path = posixpath.normpath(text)
    if not (path.startswith("/") and path.strip("/") and path.isprintable()):
        raise ValueError(f"{text!r} is not a data directory; expected an absolute path such as /srv/etcd")
    return path


def _cluster_id(text: str) -> str:
    if not untrusted.HEX.fullmatch(text):
        raise ValueError(f"{text!r} is not a cluster ID; expected up to 16 hex digits in lower case")
    return text


EndpointUrl = Annotated[str, AfterValidator(check_endpoint)]
ClusterId = Annotated[str, AfterValidator(_cluster_id)]
RunBy = Annotated[str, AfterValidator(check_run_by)]
DataDir = Annotated[str, AfterValidator(check_data_dir)]


class AttachMember(Section):
    """Where a member was found. Tasks use these values if they cannot find them on the host."""

    run_by: RunBy | None = Field(
        None, description="what starts it: NAME.service, docker:NAME, podman:NAME, or a manifest"
    )
    data_dir: DataDir | None = Field(None, description="its data directory, as the host sees it")


class Attach(Section):
    """With `managed: false`: what cannot be found on the hosts."""

    endpoint: EndpointUrl | None = Field(None, description="URL at which each host reaches its own member")
    cert: RemotePath | None = Field(None, description="client certificate on each host")
    key: RemotePath | None = Field(None, description="private key of that certificate on each host")
    root_password: Source | None = Field(
        None, description="with etcd's auth on: where to read root's password: ask, env:NAME or fd:NUMBER"
    )
    members: dict[str, AttachMember] = Field({}, description="by node: where its member was found")


def errors(data: object) -> Iterator[InventoryFault]:
    """Find keys that would have no effect, and keys that need another key which is missing."""
    top_level = data if isinstance(data, Mapping) else {}
    if top_level.get("managed") is not False:  # a managed cluster
        for key in top_level.keys() & ONLY_ATTACHED:
            yield InventoryFault(
                (key,),
                f"`{key}` needs `managed: false`; to take the cluster over, keep that and run `adopt`",
                key=True,
            )
        return
    for key in top_level.keys() & ONLY_MANAGED:
        yield InventoryFault((key,), f"`{key}` has no effect with `managed: false`; remove it", key=True)
    for name in mapping(data, "nodes").keys() - staying(data, "nodes").keys():
        text = f"with `managed: false`, no task applies `remove`; run `remove-node --name {name}` instead"
        yield InventoryFault(("nodes", name, "remove"), text, key=True)
    if mapping(data, "backup").get("schedule") not in (None, False):
        text = "with `managed: false`, the hosts get no backup timer; remove `schedule`, and run `maintain` from cron"
        yield InventoryFault(("backup", "schedule"), text, key=True)
    if mapping(data, "backup").get("with_pki") is True:
        text = "with `managed: false`, there is no certificate store to back up; remove `with_pki`"
        yield InventoryFault(("backup", "with_pki"), text, key=True)
    if top_level.get("cluster_id") is None and not mapping(mapping(data, "attach"), "members"):
        # A cluster that has not formed has no ID. Then only `attach.members` tells its members from another etcd.
        yield InventoryFault(
            ("managed",),
            "`managed: false` needs `cluster_id`, or `attach.members`; see `help attached`",
            key=True,
        )
    attach = mapping(data, "attach")
    if (attach.get("cert") is None) != (attach.get("key") is None):
        yield InventoryFault(("attach",), "only one of `cert` and `key` is set; expected both", key=True)
