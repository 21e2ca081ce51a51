"""Report an unfinished CA replacement. The certificate store records it, so no host has to be asked."""

from collections.abc import Iterator
from contextlib import suppress

from ...desired.inventory.model import ClusterSpec
from ...engine.session.user_interface import UserInterface
from ...errors import Problem
from ...pki.generation import Generation, State
from ...pki.rotation import title, unfinished_ca_notes
from ...pki.store import Store
from ...values.finding import Finding
from ...values.fix import run, when


def ca_replacement(generation: Generation | None) -> Iterator[Finding]:
    if generation and generation.rotation and generation.rotation.state is State.NEW_LEAVES:
        problem = f"a CA is being replaced ({title(State.NEW_LEAVES)}), and the old CA is still trusted"
        fix = when("when every client has a certificate from the new CA", run("rotate-certs", ca=True))
        yield Finding("ca-replacement-unfinished", problem, fix)
    else:
        yield from unfinished_ca_notes(generation)  # any other stage


def report_from_store(cluster: ClusterSpec, ui: UserInterface) -> None:
    if ui.unfinished:  # the callback that shows them; None if no report is wanted
        with suppress(Problem):
            ui.unfinished([change.sentence for change in ca_replacement(Store.beside(cluster).load())])
