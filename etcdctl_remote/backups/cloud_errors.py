"""What an object store says where it does not do what it is asked, or the library on the way there: in a sentence."""

from __future__ import annotations

import re

from ..errors import Failed, Problem, Refused, Unreachable, UsageError

CREDENTIALS = "see the credentials in the environment, or in the files of the cloud's own tool"
_WHO = ["InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken", "AuthenticationFailed"]
"""What a store answers where it does not believe who we are."""
_SUMS = re.compile(r"Content-MD5|x-amz-(?:sdk-)?checksum-", re.I)
_CERTIFICATE = re.compile(r"InvalidCertificate\(\s*(?:Other\(\s*OtherError\(\s*)?(\w+)")
_ACCEPTED = (
    "the store needs a server's certificate of version 3 that is valid now, with CA:FALSE, and with its host in "
    "subjectAltName; for s3://, `export AWS_CA_BUNDLE=FILE` names its CA, or itself if it is self-signed"
)
"""What the library asks of a certificate: its rules are stricter than those of OpenSSL and curl."""


class Missing(Failed):
    """There is no such object."""


def wants_sums(error: Exception) -> bool:
    """Whether a store takes no upload without a sum of each part: Amazon, where the bucket locks what it gets."""
    return _SUMS.search(str(error)) is not None


def describe(what: str, error: Exception) -> Problem:
    """Put into a sentence what the library says in a page."""
    from obstore.exceptions import PermissionDeniedError, UnauthenticatedError

    page = str(error)
    if bad := _CERTIFICATE.search(page):
        code = bad[1].removesuffix("Context")
        return Unreachable(f"{what}: its certificate is not accepted: {code}", _ACCEPTED)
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
