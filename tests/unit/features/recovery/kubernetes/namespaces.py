"""The contents of namespaces for tests."""

from hypothesis import strategies as st

from tests.simulation.kube_values import Stored, definition

SHOP = Stored("Namespace", "shop")
ROOT_CA = Stored("ConfigMap", "kube-root-ca.crt")
KUBE_SYSTEM = Stored("Namespace", "kube-system")
# The namespace `shop`, and the two objects that Kubernetes creates in every namespace.
BASE = [SHOP, Stored("ServiceAccount", "default"), ROOT_CA]
# Objects of the cluster that are not in `shop`. The definition is that of the custom resource Widget.
OUTSIDE = [KUBE_SYSTEM, Stored("Namespace", "bank"), definition()]
KINDS = [
    "ConfigMap",
    "Secret",
    "Widget",
    "ServiceAccount",
    "PersistentVolumeClaim",
    "Service",
    "Deployment",
    "ReplicaSet",
    "Job",
]


def after_the_plan(kube, action):
    """Call `action` when the plan is shown, before its writes."""

    class Shown(list):
        def append(self, plan):
            action()

    kube.deployment.shown = Shown()


@st.composite
def generated_objects(draw, encrypted):
    """Return a namespace with objects of any kinds. Each may be owned by earlier ones, and many share a name."""
    objects = {}
    for _ in range(draw(st.integers(1, 14))):
        kind = draw(st.sampled_from(KINDS))
        name = draw(st.sampled_from("abcd"))
        owners = (
            draw(st.lists(st.sampled_from(list(objects.values())), max_size=2, unique=True))
            if objects
            else ()
        )
        key = draw(encrypted) if kind == "Secret" else ""
        objects.setdefault((kind, name), Stored(kind, name, owners=tuple(owners), encrypted=key))
    endpoints = [Stored("Endpoints", name) for kind, name in objects if kind == "Service"]
    return [*BASE, *objects.values(), *endpoints]
