"""Refuse to attach while a host has several etcd, and give the whole command for each of them."""

from collections.abc import Mapping

from ...engine.installation.discovery.found import FoundEtcd
from ...errors import Problem, Refused, message_without_host
from ...values.codes import Coded
from ...values.fix import Fix, run, steps, when
from ..adoption.write_inventory import LookRequest
from .installation.choose import SeveralEtcd


def refuse_several(request: LookRequest, endpoint: str | None, problems: Mapping[str, Problem]) -> None:
    """One such host is enough: the others may have only one of the clusters, and that would decide which is taken."""
    several = {host: problem for host, problem in problems.items() if isinstance(problem, SeveralEtcd)}
    if not several:
        return
    candidates = (etcd for problem in several.values() for etcd in problem.candidates)
    raise Refused(
        Coded("several-etcd", "it is not known which etcd you mean; nothing was written"),
        steps(*dict.fromkeys(_attach_to(etcd, request, endpoint) for etcd in candidates)),
        {host: message_without_host(host, problem) for host, problem in several.items()},
    )


def _attach_to(etcd: FoundEtcd, request: LookRequest, endpoint: str | None) -> Fix:
    """A bare process has only its data to name it."""
    key = etcd.runner.key
    password_source = request.root_password.source
    command = run(
        "attach",
        cluster=request.name,
        user=request.login.user or None,
        key=request.login.key or None,
        known_hosts=request.login.known_hosts or None,
        host=list(request.hosts),
        endpoint=endpoint,
        root_password=None if password_source == "ask" else password_source,  # noqa: S105 (where it comes from)
        run_by=key,
        data_dir=None if key else etcd.data,
    )
    return when(f"for {key or etcd.data}", command)
