"""The tasks about the certificates on this computer; no host is contacted."""

from __future__ import annotations

from typing import TYPE_CHECKING

from invoke.context import Context

from .flags import helps, inventory_path
from .running import changing_without_question, screen, user_interface

if TYPE_CHECKING:
    from ..console.output import Output
    from ..operations.session import UserInterface
    from ..pki.keyring import Ask, Passphrase


@changing_without_question
@helps(
    import_="CERT,KEY: the CA for clients and servers, its chain up to the root behind it",
    import_peer="CERT,KEY: the CA for peers (left out: it is made)",
    passphrase="where that of an encrypted key comes from: ask, env:NAME or fd:NUMBER",  # noqa: S106 (help)
)
def certs_init(
    context: Context,
    import_: str = "",
    import_peer: str = "",
    passphrase: str = "ask",  # noqa: S107 (where it comes from)
    inventory: str = "",
    output: str = "text",
    dry_run: bool = False,
) -> None:
    """Make the CA(s) ahead of a deploy, or take them in: --import CERT,KEY.

    Where there are CAs already, only how their keys are kept (`pki.ca_key`) is brought up to date.
    """
    from ..operations.certificates.init import Imports, refuse_second
    from ..operations.certificates.init import certs_init as operation
    from ..operations.rollout.lost_certificates import deployed
    from ..pki.store import Store
    from ..session import offline, session

    out = screen(output)
    ui = user_interface(out)
    imports = Imports(import_, import_peer, _passphrase(passphrase, ui.password))
    noted = {"import": bool(import_), "import_peer": bool(import_peer), "dry_run": dry_run}
    path = inventory_path(inventory)
    with offline(path, "certs.init", noted, ui) as (cluster, keys):
        store = Store.beside(cluster, keys)
        if store.load() is None and deployed(cluster):
            with session(path, "certs.init", partial=True, ui=ui) as opened:
                refuse_second(opened)
        result = operation(cluster, store, imports, dry_run=dry_run)
    for warning in result.warnings:
        out.warn(warning)
    lines = [f"{'would be: ' if dry_run else ''}{line}" for line in result.done] or ["nothing to do"]
    out.result("\n".join(lines), result.document())


@changing_without_question
@helps(
    out="the file to write (default certs/CLUSTER-DATE.tar.age); never over one",
    recipient="an age recipient or SSH public key to encrypt for; repeatable",
    passphrase="where a passphrase comes from instead: ask, env:NAME or fd:NUMBER",  # noqa: S106 (help)
)
def certs_backup(
    context: Context,
    out: str = "",
    recipient: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
    passphrase: str = "",
    inventory: str = "",
    output: str = "text",
) -> None:
    """Write all certificates and keys of this cluster into one encrypted file (age).

    For the recipients given, else those of `pki.ca_key`, else for a passphrase.
    """
    from datetime import UTC, datetime
    from pathlib import Path

    from ..errors import UsageError
    from ..operations.certificates.backup import backup as operation
    from ..pki.store import Store
    from ..session import offline

    if recipient and passphrase:
        raise UsageError("both --recipient and --passphrase: a backup is for one of them", "leave out one")
    screened = screen(output)
    ui = user_interface(screened)
    phrase = _passphrase(passphrase or "ask", ui.password)
    with offline(inventory_path(inventory), "certs.backup", {"out": bool(out)}, ui) as (cluster, _):
        store = Store.beside(cluster)
        stamp = f"{datetime.now(UTC):%Y%m%dT%H%M%SZ}"
        path = Path(out).expanduser() if out else store.root.with_name(f"{cluster.name}-{stamp}.tar.age")
        to = [] if passphrase else list(recipient) or list(cluster.pki.ca_key.recipients)
        found = operation(cluster, store, path, to, phrase)
    count = len(found.tree)
    how = f"for {len(to)} recipient{'s' if len(to) > 1 else ''}" if to else "for the passphrase"
    screened.result(
        f"{path} written: {count} files, encrypted {how}. Put it where this computer is not.",
        {"backup": str(path), "files": count, "bytes": found.bytes},
    )


@changing_without_question
@helps(
    from_="the backup",
    from_hosts="without any copy: take what the nodes hold, all but the keys of the CAs",
    identity="what opens it: file of an age identity or SSH private key (default pki.ca_key.identity)",
    passphrase="where its passphrase comes from, if it has one: ask, env:NAME or fd:NUMBER",  # noqa: S106 (help)
)
def certs_restore(
    context: Context,
    from_: str = "",
    from_hosts: bool = False,
    identity: str = "",
    passphrase: str = "",
    inventory: str = "",
    output: str = "text",
) -> None:
    """Put a backup of `certs.backup` or `backup --with-pki` in place: --from FILE; what is there is moved aside.

    Without any copy: --from-hosts takes what the nodes hold, all but the keys of the CAs.
    """
    from dataclasses import replace
    from datetime import UTC, datetime
    from pathlib import Path

    from ..backups.manifest import PKI
    from ..errors import UsageError
    from ..operations.certificates.backup import restore as operation
    from ..pki.store import Store
    from ..session import offline

    if bool(from_) == from_hosts:
        raise UsageError(
            "--from: which backup?",
            "--from FILE, as `certs.backup` wrote it; without any, `certs.restore --from-hosts`",
        )
    out = screen(output)
    ui = user_interface(out)
    if from_hosts:
        _regain(inventory, out, ui)
        return
    phrase = _passphrase(passphrase or "ask", ui.password)
    with offline(inventory_path(inventory), "certs.restore", {}, ui) as (cluster, keys):
        own = cluster.backup.identity if from_.endswith(PKI) else cluster.pki.ca_key.identity
        key = Path(identity).expanduser() if identity else own
        keys = replace(keys, spec=replace(keys.spec, identity=key))
        keys.passphrase = phrase
        done = operation(cluster, Store.beside(cluster), Path(from_).expanduser(), keys, datetime.now(UTC))
    out.result(done or "nothing to do: this is what is there", {"restored": bool(done), "what": done})


def _regain(inventory: str, out: Output, ui: UserInterface) -> None:
    from datetime import UTC, datetime

    from ..operations.certificates.from_hosts import restore_from_hosts
    from ..session import session

    noted = {"from_hosts": True}
    with session(
        inventory_path(inventory),
        "certs.restore",
        "command",
        partial=True,
        regaining=True,
        ui=ui,
        arguments=noted,
    ) as opened:
        found = restore_from_hosts(opened, datetime.now(UTC))
    for note in found.notes:
        out.warn(note)
    done = found.done or "nothing to do: the certificates of this cluster are here"
    out.result(done, {"restored": bool(found.done), "what": found.done, "notes": list(found.notes)})


def _passphrase(source: str, ask: Ask | None) -> Passphrase:
    """Read where a passphrase comes from: it is never an argument itself."""
    from ..desired.inventory import words
    from ..errors import UsageError
    from ..pki.keyring import Passphrase

    try:
        return Passphrase(words.source(source), ask, by="--passphrase")
    except ValueError:
        raise UsageError(
            "--passphrase says where it comes from, not what it is", "ask, env:NAME or fd:NUMBER"
        ) from None
