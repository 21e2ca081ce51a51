"""What an object store says where it does not do what it is asked, or the library on the way there: in a sentence."""

from __future__ import annotations

import ipaddress
import re
from urllib.parse import urlsplit

from ..errors import Failed, Problem, Refused, Unreachable, UsageError

CREDENTIALS = "see the credentials in the environment, or in the files of the cloud's own tool"
_WHO = ["InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken", "AuthenticationFailed"]
"""What a store answers where it does not believe who we are."""
_SUMS = re.compile(r"Content-MD5|x-amz-(?:sdk-)?checksum-", re.I)
_CERTIFICATE = re.compile(r"InvalidCertificate\(\s*(?:Other\(\s*OtherError\(\s*)?(\w+)")
_UNFIT = {
    "CaUsedAsEndEntity": "it is that of a CA (CA:TRUE), which may sign others and is none for a server",
    "UnsupportedCertVersion": "it is of version 1, which has no names of servers",
    "NotValidForName": "its subjectAltName does not have {host}; a common name alone does not count",
    "EkuError": "its extended key usage is not that of a server",
    "InvalidPurpose": "its extended key usage is not that of a server",
}
"""Why the library takes no such certificate, though curl may: it holds to newer rules than OpenSSL."""
_UNKNOWN = {"UnknownIssuer": "nobody whom this computer trusts has signed it"}
_DATED = {"Expired": "it has expired", "NotValidYet": "it is not valid yet, or the clock here is wrong"}


class Missing(Failed):
    """There is no such object."""


def wants_sums(error: Exception) -> bool:
    """Whether a store takes no upload without a sum of each part: Amazon, where the bucket locks what it gets."""
    return _SUMS.search(str(error)) is not None


def told(what: str, error: Exception, endpoint: str = "") -> Problem:
    """Put into a sentence what the library says in a page; `endpoint` is the address of a store that speaks like S3."""
    from obstore.exceptions import PermissionDeniedError, UnauthenticatedError

    page = str(error)
    if bad := _CERTIFICATE.search(page):
        return _untrusted(what, bad[1].removesuffix("Context"), endpoint)
    said = f"{what}: {_reason(page)}"
    if isinstance(error, FileNotFoundError):
        return Missing(said)
    if isinstance(error, UnauthenticatedError) or any(code in page for code in _WHO):
        return UsageError(said, CREDENTIALS)
    if isinstance(error, PermissionDeniedError) or "403 Forbidden" in page:
        return Refused(
            said, "see what these credentials may do there, and whether the store locks its objects"
        )
    if "HTTP error" in page:
        return Unreachable(said, "see the address, and that it can be reached from here")
    return Failed(said)


def _reason(page: str) -> str:
    """Find the words of the store, or of the system, in what the library prints."""
    if answer := re.search(r"<Code>(.*?)</Code>.*?<Message>(.*?)[\n<]", page, re.S):
        return f"{answer[1]}: {answer[2]}"
    inner = re.findall(r'(?:message|error): "([^"]+)"', page)
    return inner[-1] if inner else page.partition("\n")[0].rpartition(" - ")[2]


def _untrusted(what: str, code: str, endpoint: str) -> Unreachable:
    """Say what is wrong with a server's certificate, and how one is made that is taken."""
    host = urlsplit(endpoint).hostname or ""
    why = (_UNFIT | _UNKNOWN | _DATED).get(code, "").format(host=host or "that name")
    way = "see the address, and what answers there"
    if code in _UNKNOWN and endpoint:
        way = "name the file of its CA, or of itself if it has signed itself: `export AWS_CA_BUNDLE=FILE`"
    elif code in _UNFIT and endpoint:
        way = f"where it runs, beside its private.key: `{_making(host)}`; then name that public.crt here by AWS_CA_BUNDLE"
    elif code in _DATED:
        way = "see `date` here, and have the certificate renewed"
    return Unreachable(f"{what}: its certificate is not accepted: {code}{why and f': {why}'}", way)


def _making(host: str) -> str:
    """Spell the command that makes a certificate which signs itself and is a server's."""
    try:
        kind = f"IP:{ipaddress.ip_address(host)}"
    except ValueError:
        kind = f"DNS:{host}"
    return (
        f"openssl req -x509 -new -key private.key -days 3650 -subj /CN={host} -addext subjectAltName={kind} "
        "-addext basicConstraints=critical,CA:FALSE -out public.crt"
    )
