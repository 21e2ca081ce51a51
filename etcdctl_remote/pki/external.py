"""Have an external CA sign certificates: through a command, or through a folder.

A folder takes two runs. The first writes the requests there and stops; the second reads the signed
certificates next to them. The private keys wait in the store, never in that folder.
"""

import os
import subprocess
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from ..desired.inventory.model import ExternalSpec
from ..errors import Failed, Refused, UsageError
from ..local import disk, gitignore, presence
from ..local.debug_log import HERE, log_work
from ..values.secret import Secret
from . import formats
from .authority import Credential
from .csr import KeyedCsr
from .outgoing_csr import Request, accept_answer, still_fits

PENDING = "pending"
"""The folder of the certificate store that keeps each unanswered request and its private key."""
TIMEOUT = 60.0
"""Seconds for one run of a command."""
_DISK_HINT = "fix the disk problem, then run the task again; nothing else was changed"


def sign_by_command(
    spec: ExternalSpec, requests: Sequence[Request], home: Path, now: datetime
) -> Mapping[str, Credential]:
    """Run the command in `home` for each request; return the results by label. Failed names each bad answer."""
    signed: dict[str, Credential] = {}
    errors: dict[str, str] = {}
    for request in requests:
        keyed_csr = KeyedCsr.make(request.profile)
        try:
            answer = formats.parse_certificates(_run_signing_command(spec, request, keyed_csr, home))
            signed[request.label] = accept_answer(keyed_csr, request, answer, now)
        except ValueError as error:
            errors[request.label] = str(error)
        except subprocess.TimeoutExpired as error:
            errors[request.label] = f"{error.cmd[0]} did not finish within {TIMEOUT:.0f} s"
            break  # each further request would wait as long
    if errors:
        unsigned = len(requests) - len(signed)
        raise Failed(
            f"{unsigned} of {len(requests)} certificates were not signed as requested; "
            "none of the new certificates is in use",
            "fix the command in `pki.external.command`, then run the task again",
            errors,
        )
    return signed


def _run_signing_command(spec: ExternalSpec, request: Request, keyed_csr: KeyedCsr, home: Path) -> bytes:
    """Run the command with the request on its standard input; return what it wrote.

    ValueError if it fails, TimeoutExpired if it does not finish.
    """
    argv = spec.peer_command if request.kind == "peer" and spec.peer_command else spec.command
    variables = {
        "NODE": request.owner,
        "KIND": request.kind,
        "NAMES": ",".join(sorted(request.profile.names)),
        "USAGES": ",".join(f"{usage}Auth" for usage in request.profile.usages),
        "DAYS": str(request.profile.days),
    }
    # etcdctl warns about unknown variables that start with ETCDCTL_, but operators' commands may read ETCDCTL_REMOTE_*.
    # So each variable is set under both prefixes.
    prefixed = {
        f"{prefix}_{name}": value
        for prefix in ("ETCDCTLREMOTE", "ETCDCTL_REMOTE")
        for name, value in variables.items()
    }
    try:
        with log_work(HERE, "the external CA's command") as outcome:
            process = subprocess.run(  # noqa: S603 (the operator's own command; a list, never a shell)
                argv,
                input=keyed_csr.csr,
                capture_output=True,
                cwd=home,
                env={**os.environ, **prefixed},
                timeout=TIMEOUT,
            )
            outcome.record_exit(process.returncode)
    except OSError as error:
        raise ValueError(f"{argv[0]} cannot be run: {error.strerror}") from error
    if process.returncode:
        stderr = process.stderr.decode("utf-8", "replace").strip() or "no error message"
        raise ValueError(f"{argv[0]} exited with code {process.returncode}: {stderr}")
    return process.stdout


@dataclass(frozen=True)
class RequestFolder:
    """The folder that holds the requests, and the store that holds their keys."""

    path: Path
    store: Path

    def sign(self, requests: Sequence[Request], now: datetime) -> Mapping[str, Credential]:
        """Return the signed certificates. While any is missing, write the requests and refuse."""
        signed: dict[str, Credential] = {}
        errors: dict[str, str] = {}
        missing: dict[str, str] = {}  # for the refusal: a description of each unanswered request's file
        unanswered: dict[str, KeyedCsr] = {}  # the same requests, to be written; by label
        for request in requests:
            profile = request.profile
            pending = _read_pending(self.store / PENDING / request.label)
            keyed_csr = pending if pending and still_fits(pending, profile) else KeyedCsr.make(profile)
            name = f"{request.label}.crt"
            try:
                credential = self._read_answer(request, keyed_csr, now)
            except ValueError as error:
                errors[name] = str(error)
                continue
            if credential:
                signed[request.label] = credential
            else:
                description = str(request)
                if presence.exists(self.path / name):
                    description += f" (not signed yet: the existing {name} answers an earlier request)"
                missing[f"{request.label}.csr"] = description
                unanswered[request.label] = keyed_csr
        if errors:
            raise UsageError(
                f"{self.path}: some signed certificates cannot be used; "
                "none of the new certificates is in use",
                "if a CA certificate is missing, append it to the file; "
                "otherwise sign the file's request again. Then run the task again",
                errors,
            )
        if missing:
            self._write_requests(unanswered)
            raise self._refusal(requests, missing)
        return signed

    def _refusal(self, requests: Sequence[Request], missing: Mapping[str, str]) -> Refused:
        stem = requests[0].label if len(requests) == 1 else "NODE-KIND"
        return Refused(
            f"{len(missing)} of {len(requests)} certificates must be signed by the external CA before the "
            f"task can continue; the requests are in {self.path}",
            "sign each request with the CA for its kind, and keep its names and usages. "
            f"Save the certificate and its chain in the same folder as {stem}.crt, then run the task again",
            missing,
        )

    def _read_answer(self, request: Request, keyed_csr: KeyedCsr, now: datetime) -> Credential | None:
        """Read the answer to a request; None if there is none for this key. ValueError says what is wrong."""
        path = self.path / f"{request.label}.crt"
        answer = formats.read(path) if presence.exists(path) else ()
        return accept_answer(keyed_csr, request, answer, now) if any(map(keyed_csr.is_for, answer)) else None

    def _write_requests(self, unanswered: Mapping[str, KeyedCsr]) -> None:
        """Save each key before its request: a request is useless without its key."""
        with disk.explain_write_errors("the requests", self.path, _DISK_HINT):
            for folder in (self.store / PENDING, self.path):
                disk.make_directory(folder)
            gitignore.ignore(self.store)
            with disk.hold_lock(self.store / ".lock"):
                for label, keyed_csr in unanswered.items():
                    disk.put(self.store / PENDING / f"{label}.key", keyed_csr.key.reveal)
                    disk.put(self.store / PENDING / f"{label}.csr", keyed_csr.csr)
                    disk.put(self.path / f"{label}.csr", keyed_csr.csr)

    def tidy(self, saved: Collection[Credential]) -> None:
        """Remove answered requests and their pending keys, which are now stored with the certificates."""
        keys = {credential.key_pem for credential in saved}
        folder = self.store / PENDING
        with disk.explain_write_errors("the requests", folder, _DISK_HINT):
            for path in sorted(folder.glob("*.key")):
                if Secret(path.read_bytes()) in keys:
                    for file in (self.path / f"{path.stem}.csr", path.with_suffix(".csr"), path):
                        file.unlink(missing_ok=True)


def _read_pending(place: Path) -> KeyedCsr | None:
    """Read `PLACE.csr` and `PLACE.key`; None unless both are there."""
    try:
        key = Secret(place.with_name(f"{place.name}.key").read_bytes())
        return KeyedCsr(place.with_name(f"{place.name}.csr").read_bytes(), key)
    except FileNotFoundError:
        return None
