"""Turn the errors of an object store, or of its client library, into one sentence."""

from __future__ import annotations

import re

from ..errors import Failed, Problem, Refused, Unreachable, UsageError

CREDENTIALS = (
    "check the credentials in the environment, or in the configuration files of the cloud provider's tool"
)
_BAD = ["InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken", "AuthenticationFailed"]
"""The error codes of a store that rejects the credentials."""
_SUMS = re.compile(r"Content-MD5|x-amz-(?:sdk-)?checksum-", re.I)
_CERTIFICATE = re.compile(r"InvalidCertificate\(\s*(?:Other\(\s*OtherError\(\s*)?(\w+)")
_ACCEPTED = "the server needs a version 3 certificate that is valid now, has CA:FALSE, and has the host in subjectAltName"
"""What the library asks of a certificate: its rules are stricter than those of OpenSSL and curl."""


class Missing(Failed):
    """There is no such object."""


def wants_sums(error: Exception) -> bool:
    """Whether a store requires a checksum of each part, as Amazon does for a bucket with Object Lock."""
    return _SUMS.search(str(error)) is not None


def describe(what: str, error: Exception, kind: str) -> Problem:
    """Shorten the library's page-long error to one sentence."""
    from obstore.exceptions import PermissionDeniedError, UnauthenticatedError

    page = str(error)
    if bad := _CERTIFICATE.search(page):
        code = bad[1].removesuffix("Context")
        said = f"{what}: its certificate is not accepted: {code}"
        if code != "UnknownIssuer":
            return Unreachable(said, _ACCEPTED)
        variable = "AWS_CA_BUNDLE" if kind == "s3" else "SSL_CERT_FILE"
        return Unreachable(
            f"{said} (its CA is not in {variable})",
            f"run `export {variable}=FILE` with the CA certificate of the server, or of a proxy that inspects TLS; "
            "if the certificate is self-signed, with that certificate",
        )
    said = f"{what}: {_reason(page)}"
    if isinstance(error, FileNotFoundError):
        return Missing(said)
    if isinstance(error, UnauthenticatedError) or any(code in page for code in _BAD):
        return UsageError(said, CREDENTIALS)
    if isinstance(error, PermissionDeniedError) or "403 Forbidden" in page:
        return Refused(
            said, "check the permissions of these credentials, and whether the bucket locks its objects"
        )
    if "HTTP error" in page:
        return Unreachable(said, "check the address, and that it is reachable from this computer")
    return Failed(said)


def _reason(page: str) -> str:
    """Find the words of the store, or of the system, in what the library prints."""
    if answer := re.search(r"<Code>(.*?)</Code>.*?<Message>(.*?)[\n<]", page, re.S):
        return f"{answer[1]}: {answer[2]}"
    inner = re.findall(r'(?:message|error): "([^"]+)"', page)
    return inner[-1] if inner else page.partition("\n")[0].rpartition(" - ")[2]
