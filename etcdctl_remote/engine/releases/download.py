"""Download one file: retry a busy server, resume a cut transfer, and name the host that failed."""

import errno
import http.client
import re
import ssl
from collections.abc import Callable
from dataclasses import dataclass, field
from time import monotonic, sleep
from typing import IO
from urllib.error import HTTPError, URLError
from urllib.parse import urlsplit

from ...errors import Failed, Problem, UsageError
from ...values.quantities import size
from ...values.secret import Login
from ...values.untrusted import line
from . import mirror

CHUNK = 1 << 20
TIMEOUT = 30.0
"""Seconds without a single byte before a request is given up."""
PROGRESS_GAP = 2.0
"""Seconds between two progress lines."""
PAUSES = (1, 2, 4, 8)
"""Seconds before each retry. They start over whenever the transfer gets further than before."""
LONGEST_PAUSE = 60
"""A server that asks for a longer pause (`Retry-After`) is not asked again."""
BY_HAND = (
    "or download the archive and SHA256SUMS by hand into one folder, and set in the inventory "
    '`release: {archive: "FOLDER/etcd-v{version}-linux-{arch}.tar.gz"}`'
)
ABSENT = (404, 410)
"""HTTP codes for a release that is not published there. Trying again does not help."""
NEEDS_LOGIN = (401, 407)
"""HTTP codes of a server or proxy that needs a login, or rejects the one it got."""
LOGIN_HINT = (
    "put the login in `release.url` (https://user:password@host/…; write an @ as %40) or in ~/.netrc "
    f"(machine HOST login USER password PASSWORD), and a proxy's login in $https_proxy; {BY_HAND}"
)
PROXY_HINT = "use http://user:password@host:port; in the password, write @ as %40, / as %2F and # as %23"
TRUST_HINT = (
    "if a proxy inspects TLS or the mirror has a private CA, run `export SSL_CERT_FILE=FILE` with that CA's "
    "certificate; python.org's Python on macOS has no CAs until you run `export SSL_CERT_FILE=/etc/ssl/cert.pem`; "
    f"if the certificate is not valid now, check this computer's clock; {BY_HAND}"
)
_CUT_ERRORS = (
    ConnectionResetError,
    ConnectionAbortedError,
    BrokenPipeError,
    ssl.SSLEOFError,
    http.client.IncompleteRead,
)
_TUNNEL = re.compile(r"Tunnel connection failed: ([0-9]{3})")  # Python's error if a proxy refuses CONNECT

Say = Callable[[str], None]


@dataclass
class Download:
    """One file of a mirror. A failure raises a Problem whose `__cause__` is the last request's error."""

    url: str
    login: Login | None
    say: Say
    timeout: float = TIMEOUT
    retry: bool = True
    visited: list[str] = field(default_factory=list, init=False)
    """Every URL that was requested, redirects included. They may hold tokens: show only their hosts."""
    end_is_marked: bool = field(default=False, init=False)
    """Whether the server gave a length, or sent chunks. Without that, a cut looks like the end of the file."""
    _furthest: int = field(default=0, init=False)
    """The most bytes that the file has had in any attempt."""

    def probe(self) -> None:
        """Request the file, and close the answer at once."""
        self._run_with_retries(lambda: self._open(start=0).close())

    def into(self, file: IO[bytes], most: float = float("inf")) -> None:
        """Write the content to an empty file. Stop reading after about `most` bytes."""
        self._run_with_retries(lambda: self._append(file, most))

    def _run_with_retries(self, attempt: Callable[[], None]) -> None:
        failures = 0
        while True:
            furthest_before = self._furthest
            try:
                return attempt()
            except (OSError, http.client.HTTPException) as error:
                if isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EDQUOT):  # our disk
                    raise
                if self._furthest > furthest_before:  # this attempt made progress
                    failures = 0
                problem = self._problem(error)
                requested_pause = _retry_after(error)
                may_retry = self.retry and self._is_temporary(error)
                if not may_retry or failures == len(PAUSES) or requested_pause > LONGEST_PAUSE:
                    raise problem from error
            pause = max(PAUSES[failures], requested_pause)
            self.say(f"{problem.message}; trying again in {pause} s")
            sleep(pause)
            failures += 1

    def _append(self, file: IO[bytes], max_bytes: float) -> None:
        """Fetch what the file lacks, or all of it from a server that does not resume."""
        with self._open(file.tell()) as answer:
            resumes = answer.headers.get("Content-Range", "").startswith(f"bytes {file.tell()}-")
            if not resumes:
                file.seek(0)
                file.truncate()
            # The size of the whole file. `length` is what remains to be sent, or None if the server does not say.
            total = file.tell() + answer.length if answer.length else answer.length
            reported_at = monotonic()
            self.end_is_marked = total is not None or bool(answer.chunked)
            while file.tell() < max_bytes and (piece := answer.read1(CHUNK)):
                file.write(piece)
                self._furthest = max(self._furthest, file.tell())
                if monotonic() - reported_at > PROGRESS_GAP:
                    reported_at = monotonic()
                    name = self.url.rpartition("/")[2]
                    of_total = f" of {size(total)}" if total else ""
                    self.say(f"{name}: {size(file.tell())}{of_total}")
            if total and file.tell() < min(total, max_bytes):
                raise http.client.IncompleteRead(b"", total - file.tell())

    def _open(self, start: int) -> http.client.HTTPResponse:
        try:
            return mirror.ask(self.url, self.login, self.timeout, start=start, visit=self.visited.append)
        except ValueError:  # a bad proxy address; the error's text contains the password
            raise http.client.InvalidURL("the proxy's address") from None
        except HTTPError as error:
            error.close()
            if start and error.code == http.HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE:
                return self._open(start=0)
            raise

    def _is_temporary(self, error: Exception) -> bool:
        """Whether to retry. A host that was never reached is reported at once: this computer may be offline."""
        if code := _status(error):
            return code in (408, 429) or code >= 500  # 408: request timeout; 429: too many requests
        lost_midway = isinstance(error, OSError) and self._furthest > 0
        return lost_midway or isinstance(_cause(error), _CUT_ERRORS)

    def _problem(self, error: Exception) -> Problem:
        """Describe a failure. A missing file or login is a usage error; anything else may be temporary."""
        last_url = self.visited[-1] if self.visited else self.url
        cause = _cause(error)
        code = _status(error)
        other_host = host_of(last_url) if host_of(last_url) != host_of(self.url) else ""  # after a redirect
        if isinstance(error, http.client.InvalidURL) or "unknown url type" in str(cause):
            # The inventory's URL was validated, so the proxy's is at fault. The error's text may hold its password.
            return UsageError(
                f"{self.url}: the address in $https_proxy or $http_proxy is not valid", PROXY_HINT
            )
        redirect = f" redirects to {other_host}" if other_host else ""
        message = f"{self.url}{redirect}{mirror.proxy_note(last_url)}: {_describe_error(error)}"
        version_hint = (
            f"check that this version is published there (see `version` and `release.url`), {BY_HAND}"
        )
        if isinstance(cause, ssl.SSLCertVerificationError):
            return Failed(message, TRUST_HINT)
        is_absent = code in ABSENT and isinstance(error, HTTPError)  # a tunnel's 404 is only the proxy's
        if code in NEEDS_LOGIN or is_absent:
            login_hint = f"check the password in `release.url`, or {LOGIN_HINT}" if self.login else LOGIN_HINT
            return UsageError.unchanged(message, login_hint if code in NEEDS_LOGIN else version_hint)
        if self._is_temporary(error):
            return Failed(message, f"run the task again later, {BY_HAND}")
        if other_host:
            return Failed(
                message, f"allow {other_host} in your firewall or proxy, and run the task again, {BY_HAND}"
            )
        if code:
            return Failed(message, f"run the task again; if it still fails, {version_hint}")
        return Failed(message, f"run the task again, {BY_HAND}")


def host_of(url: str) -> str:
    """Return a URL's host and port, without a login."""
    return line(urlsplit(url).netloc.rpartition("@")[2], 260)


def _describe_error(error: Exception) -> str:
    if isinstance(error, HTTPError):
        requested_pause = _retry_after(error)
        pause = f", and asks to wait {requested_pause} s" if requested_pause else ""
        return f"the server answered {error.code} {line(error.reason, 80)}{pause}"
    if isinstance(error, http.client.IncompleteRead):
        missing = f"{error.expected} bytes " if error.expected else ""
        return f"the transfer ended {missing}early"
    return line(_cause(error)) or type(error).__name__


def _cause(error: Exception) -> object:
    return error.reason if isinstance(error, URLError) else error


def _status(error: Exception) -> int:
    """Return the HTTP code of the server, or of a proxy that refused the tunnel; 0 if there is none."""
    if isinstance(error, HTTPError):
        return error.code
    match = _TUNNEL.search(str(error))
    return int(match[1]) if match else 0


def _retry_after(error: Exception) -> int:
    header = error.headers.get("Retry-After", "") if isinstance(error, HTTPError) else ""
    return int(header) if re.fullmatch(r"[0-9]{1,9}", header) else 0
