"""Ask a host for all that may be an etcd. Only reads."""

from .... import scripts
from ....desired.layout import Layout
from ....remote.host import Command, Host
from .candidates import OPENSHIFT_MANIFEST, HostScan
from .platforms import BY_UNIT
from .pods import MANIFESTS


def search(host: Host, unit: str = "") -> HostScan:
    """Have a host describe everything that may be an etcd, and also the named `unit`."""
    words = (Layout.UNITS, " ".join((*BY_UNIT, unit)), *MANIFESTS, OPENSHIFT_MANIFEST)
    return HostScan(host.run(Command(scripts.load("attach/find"), words, "look for etcd", writes=False)).text)
