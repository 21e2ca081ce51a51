"""Request a file from a mirror. A login from the inventory or `~/.netrc` is sent only to its own host."""

import http.client
import netrc
import ssl
import urllib.error
import urllib.request
from base64 import b64encode
from collections.abc import Callable
from contextlib import suppress
from typing import IO, Any
from urllib.parse import urlsplit

from ...errors import UsageError
from ...local.debug_log import log_work
from ...values.secret import Login, Secret

Visit = Callable[[str], None]
"""Called with the URL of each request, also after a redirect."""


def ask(
    url: str, login: Login | None, timeout: float, *, start: int = 0, visit: Visit = lambda url: None
) -> http.client.HTTPResponse:
    """Open an http or https URL, from byte `start` if the server can. Raise HTTPError if the answer is not a file."""
    headers = {"User-Agent": "etcdctl-remote"}
    if start:
        headers["Range"] = f"bytes={start}-"
    request = urllib.request.Request(url, headers=headers)  # noqa: S310 (the inventory allows only http(s))
    https = urllib.request.HTTPSHandler(context=_tls_context())
    opener = urllib.request.build_opener(https, _BasicAuth(url, login, visit))
    with log_work(urlsplit(url).hostname, "GET a file of a release") as outcome:
        try:
            answer: http.client.HTTPResponse = opener.open(request, timeout=timeout)
        except urllib.error.HTTPError as error:
            outcome.result = f"HTTP {error.code}"
            raise
    return answer


def _tls_context() -> ssl.SSLContext:
    """Verify a server as curl does. Python's strict mode rejects many private CAs, as those of `openssl req -x509`."""
    context = ssl.create_default_context()
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


def proxy_note(url: str) -> str:
    """Name the proxy used for a URL, without its login; "" if there is none."""
    parts = urlsplit(url)
    proxy = urllib.request.getproxies().get(parts.scheme)
    if not proxy or urllib.request.proxy_bypass(parts.netloc):
        return ""
    _, _, without_login = proxy.rpartition("@")
    _, _, without_scheme = without_login.rpartition("//")
    proxy_address = without_scheme.strip("/")
    return f" (through the proxy {proxy_address} from ${parts.scheme}_proxy)"


class _BasicAuth(urllib.request.BaseHandler):
    """Adds logins: the inventory's to every request to the mirror, and that of `~/.netrc` when a host asks.

    urllib calls the methods by their names, for every request and also after a redirect. So each login stays with its host.
    """

    def __init__(self, url: str, login: Login | None, visit: Visit) -> None:
        self._mirror = _origin(url)
        self._login = login
        self._visit = visit

    def http_request(self, request: urllib.request.Request) -> urllib.request.Request:
        """Add the inventory's login, and drop a proxy's: a redirect would carry it to a host that is reached directly."""
        self._visit(request.full_url)
        request.remove_header("Proxy-authorization")
        if self._login and _origin(request.full_url) == self._mirror:
            _add_login(request, self._login)
        return request

    https_request = ftp_request = http_request

    def http_error_401(self, request: urllib.request.Request, answer: IO[bytes], *_: Any) -> Any:
        """Try again with the login from `~/.netrc`, if it has one for the host."""
        host = urlsplit(request.full_url).hostname
        login = None if request.has_header("Authorization") else netrc_login(host or "")
        if login is None:
            return None
        answer.close()
        _add_login(request, login)
        return self.parent.open(request, timeout=request.timeout)

    def http_error_404(self, request: urllib.request.Request, answer: IO[bytes], *_: Any) -> Any:
        """Try again with the login from `~/.netrc`: a mirror may hide its files from anonymous clients."""
        with suppress(UsageError):  # ~/.netrc is unreadable: report the server's own answer instead
            return self.http_error_401(request, answer)

    http_error_403 = http_error_404


def netrc_login(host: str) -> Login | None:
    """Return the `~/.netrc` login for exactly this host. Parser messages are dropped: they may hold a password."""
    try:
        entry = netrc.netrc().hosts.get(host)
    except FileNotFoundError:
        return None
    except (netrc.NetrcParseError, OSError, ValueError) as error:
        line = f", line {error.lineno}" if isinstance(error, netrc.NetrcParseError) and error.lineno else ""
        raise UsageError(
            f"{host} asks for a login, and ~/.netrc{line} cannot be read",
            "fix the file; it must belong to you and have mode 0600",
        ) from None
    if not entry:
        return None
    user, _, password = entry
    return Login(user, Secret((password or "").encode()))


def _add_login(request: urllib.request.Request, login: Login) -> None:
    basic = b64encode(login.user.encode() + b":" + login.password.reveal).decode()
    request.add_unredirected_header("Authorization", f"Basic {basic}")


def _origin(url: str) -> tuple[str, str | None, int | None]:
    parts = urlsplit(url)
    return parts.scheme, parts.hostname, parts.port
