"""Fill a namespace of a real control plane, delete it, and list its objects through the API server."""

import re
import time
from dataclasses import dataclass, field
from functools import partial

from tests import waiting

from .control_plane import ControlPlane

until = partial(waiting.until, pause=0.5)

SETTLING_SECONDS = 90
"""Seconds after the end of a restore at which its objects are compared."""
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
VOLUMES = "/api/v1/persistentvolumes"
_GROUPS = {
    "/api/v1": "configmaps secrets serviceaccounts services endpoints persistentvolumeclaims pods",
    "/apis/apps/v1": "deployments replicasets statefulsets controllerrevisions",
    "/apis/batch/v1": "jobs",
    "/apis/discovery.k8s.io/v1": "endpointslices",
    "/apis/rbac.authorization.k8s.io/v1": "rolebindings",
    "/apis/example.com/v1": "widgets gadgets",
}
_API = {resource: api for api, resources in _GROUPS.items() for resource in resources.split()}
_STORAGE = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}


def define(plane, kind):
    """Install a custom resource of the group example.com."""
    plural = f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"kind": kind, "plural": plural},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
    }
    plane.ask("POST", DEFINITIONS, {"metadata": {"name": f"{plural}.example.com"}, "spec": spec})
    until(
        lambda: plane.request("GET", f"/apis/example.com/v1/{plural}")[0] == 200, f"the definition of {kind}"
    )


def await_collector(plane, plural):
    """Wait until the garbage collector watches a new resource. It looks for those every 30 s."""
    watched = f"example.com/v1, Resource={plural}"
    until(lambda: watched in plane.log("kube-controller-manager"), f"the garbage collector watches {plural}")


def _pods(name, **spec_fields):
    spec = {"containers": [{"name": "main", "image": "localhost/none"}], **spec_fields}
    return {"metadata": {"labels": {"app": name}}, "spec": spec}


def _workload(name, replicas):
    return {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": _pods(name)}


@dataclass(frozen=True)
class Shop:
    """A namespace with the objects of an application."""

    plane: ControlPlane
    name: str

    def path(self, resource="", name=""):
        api = _API[resource] if resource else "/api/v1"
        return "/".join(filter(None, (f"{api}/namespaces/{self.name}", resource, name)))

    def get(self, resource="", name=""):
        return self.plane.ask("GET", self.path(resource, name))

    def create(self):
        self.plane.ask("POST", "/api/v1/namespaces", {"metadata": {"name": self.name}})
        until(
            lambda: self.plane.exists(self.path("serviceaccounts", "default")), "the default service account"
        )
        return self

    def add(self, resource, name, owner=None, finalizers=(), labels=None, **fields):
        metadata = {"name": name, "finalizers": list(finalizers), "labels": labels}
        if owner:
            reference = {key: owner[key] for key in ("apiVersion", "kind")}
            metadata["ownerReferences"] = [
                reference | {key: owner["metadata"][key] for key in ("name", "uid")}
            ]
        return self.plane.ask("POST", self.path(resource), {"metadata": metadata, **fields})

    def add_custom(self, kind, name, **fields):
        return self.add(f"{kind.lower()}s", name, apiVersion="example.com/v1", kind=kind, **fields)

    def add_deployment(self, name, replicas=0, owner=None):
        return self.add("deployments", name, owner, spec=_workload(name, replicas))

    def add_service(self, name, owner=None, node_port=0, **spec_fields):
        spec = {"selector": {"app": name}, "ports": [{"port": 80, "nodePort": node_port}], **spec_fields}
        return self.add(
            "services", name, owner, spec=spec | {"type": "NodePort" if node_port else "ClusterIP"}
        )

    def add_claim(self, name):
        """Add a claim that is bound to a volume of its own, which is retained."""
        volume = f"{self.name}-{name}"
        spec = {"capacity": {"storage": "1Gi"}, "hostPath": {"path": "/nonexistent"}, **_STORAGE}
        self.plane.ask("POST", VOLUMES, {"metadata": {"name": volume}, "spec": spec})
        claim = {"resources": {"requests": {"storage": "1Gi"}}, "volumeName": volume, **_STORAGE}
        self.add("persistentvolumeclaims", name, spec=claim)
        until(lambda: self.get("persistentvolumeclaims", name)["status"]["phase"] == "Bound", "a bound claim")

    def add_job(self, name, *, finished=False):
        """Add a Job. Without a kubelet, only a Job that needs no Pod can finish."""
        spec = {"template": _pods(name, restartPolicy="Never"), "completions": 0 if finished else 1}
        self.add("jobs", name, spec=spec)
        until(lambda: self.get("jobs", name)["status"].get("completionTime" if finished else "active"), name)

    def add_binding(self, name):
        role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "admin"}
        self.add("rolebindings", name, roleRef=role, subjects=[{"kind": "User", "name": "ann"}])

    def fill(self):
        """Add more than 600 objects with owners, some of them in chains of three as an operator makes them."""
        self.plane.ask(
            "PATCH", self.path("serviceaccounts", "default"), {"imagePullSecrets": [{"name": "pull"}]}
        )
        for number in range(10):
            self.add_deployment(f"web-{number}", replicas=int(number < 2))
            self.add_service(f"web-{number}")
        self._add_database()
        self._add_external_service()
        self.add_binding("admins")
        self.add_job("migrate")
        self.add_job("seed", finished=True)
        for number in range(300):
            name = f"part-{number}"
            widget = self.add_custom("Widget", name)
            self.add("configmaps", name, owner=widget, data={"number": str(number)})
            self.add("secrets", name, owner=widget, stringData={"password": f"{self.name}-{number}"})
            if number < 10:
                self.add_deployment(name, owner=widget)
                self.add_service(name, owner=widget)
        # 20 Deployments, 20 Services and the external one, and one StatefulSet.
        expected_counts = {"replicasets": 20, "endpoints": 21, "controllerrevisions": 1}
        until(
            lambda: all(
                len(self.get(resource)["items"]) == count for resource, count in expected_counts.items()
            ),
            str(expected_counts),
        )
        return self

    def _add_database(self):
        self.add_claim("data-db-0")
        claim = {"resources": {"requests": {"storage": "1Gi"}}, **_STORAGE}
        claims = {"volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}]}
        database = self.add("statefulsets", "db", spec=_workload("db", 1) | claims)
        self.add("secrets", "db", owner=database, stringData={"password": self.name})

    def _add_external_service(self):
        self.add("services", "mail", spec={"ports": [{"port": 25}]})
        self.add("endpoints", "mail", subsets=[{"addresses": [{"ip": "192.0.2.1"}], "ports": [{"port": 25}]}])
        self.add("endpointslices", "by-hand", addressType="IPv4", endpoints=[{"addresses": ["192.0.2.2"]}])

    def lasting_objects(self):
        """Return all objects by `resource/name`, except those that controllers replace."""
        objects = {"namespace": self.get()}
        for resource in _API:
            items = self.get(resource)["items"] if self.plane.exists(self.path(resource)) else ()
            for item in items:
                is_replaced = resource in ("pods", "endpointslices") and "ownerReferences" in item["metadata"]
                if not is_replaced:
                    objects[f"{resource}/{item['metadata']['name']}"] = item
        return objects

    def identities(self):
        """Return each object's UID, with the content that no controller changes."""
        fields = ("data", "spec", "imagePullSecrets")
        return {
            name: (item["metadata"]["uid"], item["metadata"].get("deletionTimestamp"), *map(item.get, fields))
            for name, item in self.lasting_objects().items()
        }

    def delete(self):
        self.plane.ask("DELETE", self.path())
        self.await_gone()

    def await_gone(self):
        until(lambda: not self.plane.exists(self.path()), lambda: self.get()["status"])


@dataclass(frozen=True)
class Restored:
    """A namespace after the task, and what it had before its deletion."""

    shop: Shop
    before: dict
    output: str
    ended: float = field(default_factory=time.monotonic)

    def assert_stays(self):
        """Assert that after 90 s every object has its old UID and content. Return a line for the summary.

        A controller may have replaced a ReplicaSet or a ControllerRevision, but then the task must have named it.
        """
        time.sleep(max(0, self.ended + SETTLING_SECONDS - time.monotonic()))
        after = self.shop.identities()
        assert after.keys() == self.before.keys()
        replaced = {name for name, identity in self.before.items() if after[name] != identity}
        warnings = "\n".join(re.findall("^warning: .*", self.output, re.M))
        named = re.findall(r"(ReplicaSet|ControllerRevision)/([\w-]+)", warnings)
        assert replaced == {f"{kind.lower()}s/{name}" for kind, name in named}

        with_owners = {
            name
            for name, item in self.shop.lasting_objects().items()
            if "ownerReferences" in item["metadata"]
        }
        assert len(with_owners - replaced) >= 600
        assert self.shop.get("persistentvolumeclaims", "data-db-0")["status"]["phase"] == "Bound"

        again = "with" if "Write them once more" in self.output else "without"  # a step's title
        return (
            f"{len(after) - len(replaced)} of {len(after)} objects have their UIDs, "
            f"{len(with_owners - replaced)} of them with owners; {again} a second write; "
            f"made by controllers: {' '.join(sorted(replaced)) or 'none'}"
        )
