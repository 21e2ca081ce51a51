"""Report an unfinished CA replacement. The certificate store records it, so no host has to be asked."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from ...desired.inventory.model import ClusterSpec
from ...engine.session.user_interface import UserInterface
from ...errors import Problem
from ...pki.generation import Generation, State
from ...pki.rotation import title, unfinished_ca_notes
from ...pki.store import Store
from ...values.codes import Coded, with_code


def ca_replacement(generation: Generation | None) -> Iterator[Coded]:
    if generation and generation.rotation and generation.rotation.state is State.NEW_LEAVES:
        yield Coded(
            "ca-replacement-unfinished",
            f"a CA is being replaced ({title(State.NEW_LEAVES)}), and the old CA is still trusted. When every "
            "client has a certificate from the new CA, run `rotate-certs --ca`",
        )
    else:
        yield from with_code("ca-replacement-unfinished", unfinished_ca_notes(generation))  # any other stage


def report_from_store(cluster: ClusterSpec, ui: UserInterface) -> None:
    if ui.unfinished:  # the callback that shows them; None if no report is wanted
        with suppress(Problem):
            ui.unfinished(list(ca_replacement(Store.beside(cluster).load())))
