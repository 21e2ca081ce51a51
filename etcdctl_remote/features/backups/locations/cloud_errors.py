"""Turn the errors of an object store, or of its client library obstore, into one sentence."""

import re

from ....desired.inventory.backup_locations import StoreAddress
from ....errors import Failed, Problem, Refused, Unreachable, UsageError

CREDENTIALS = (
    "check the credentials in the environment, or in the configuration files of the cloud provider's tool"
)
_BAD_CREDENTIALS_CODES = [
    "InvalidAccessKeyId",
    "SignatureDoesNotMatch",
    "ExpiredToken",
    "InvalidToken",
    "AuthenticationFailed",
]
_ASKS_FOR_CHECKSUM = re.compile(r"Content-MD5|x-amz-(?:sdk-)?checksum-", re.I)
_BLAMES_REGION = re.compile(
    r"redirect without LOCATION|IllegalLocationConstraintException|InvalidRegion|AuthorizationHeaderMalformed.*region",
    re.S,
)
"""The library's words for Amazon's 301, and the codes with which Amazon and MinIO refuse a signature for another region."""
_CERTIFICATE = re.compile(r"InvalidCertificate\(\s*(?:Other\(\s*OtherError\(\s*)?(\w+)")
"""Finds the reason in `InvalidCertificate(UnknownIssuer)` or `InvalidCertificate(Other(OtherError(REASON)))`."""
_CERTIFICATE_RULES = (
    "the server needs a version 3 certificate that is valid now, has CA:FALSE, "
    "and has the host in subjectAltName"
)
"""What the library asks of a certificate: its rules are stricter than those of OpenSSL and curl."""


class Missing(Failed):
    """There is no such object."""


def wants_sums(error: Exception) -> bool:
    """Whether a store requires a checksum of each part, as Amazon does for a bucket with Object Lock."""
    return _ASKS_FOR_CHECKSUM.search(str(error)) is not None


def blames_region(error: Exception) -> bool:
    return _BLAMES_REGION.search(str(error)) is not None


def is_unexplained(error: Exception) -> bool:
    """Whether the store calls a request bad, and gives no code. The answer to HEAD has no room for one."""
    return "400 Bad Request" in str(error) and "<Code>" not in str(error)


def wrong_region(failure: str, url: str, place: StoreAddress, region: str) -> Failed:
    """Say how to name the bucket's `region`, which is empty if unknown. The message has it too: some tasks show no hint."""
    options = {**place.options, "region": region or "REGION"}
    query = "&".join(f"{name}={value}" for name, value in options.items())
    return Failed(
        f"{failure}: the bucket is in another region, so its address needs ?{query}",
        f"write the location as {url.partition('?')[0]}?{query}",
    )


def describe(failure: str, error: Exception, kind: str) -> Problem:
    """Shorten the library's page-long error. `failure` says what was tried; `kind` is "s3", "gs" or "az"."""
    from obstore.exceptions import PermissionDeniedError, UnauthenticatedError

    error_text = str(error)
    if rejection := _CERTIFICATE.search(error_text):
        code = rejection[1].removesuffix("Context")  # "ExpiredContext" is "Expired" with details
        message = f"{failure}: its certificate is not accepted: {code}"
        if code != "UnknownIssuer":
            return Unreachable(message, _CERTIFICATE_RULES)
        variable = "AWS_CA_BUNDLE" if kind == "s3" else "SSL_CERT_FILE"
        return Unreachable(
            f"{message} (its CA is not in {variable})",
            f"run `export {variable}=FILE` with the CA certificate of the server, or of a proxy that inspects TLS; "
            "if the certificate is self-signed, with that certificate",
        )
    message = f"{failure}: {_reason(error_text)}"
    if isinstance(error, FileNotFoundError):
        return Missing(message)
    if isinstance(error, UnauthenticatedError) or any(code in error_text for code in _BAD_CREDENTIALS_CODES):
        return UsageError(message, CREDENTIALS)
    if isinstance(error, PermissionDeniedError) or "403 Forbidden" in error_text:
        return Refused(
            message, "check the permissions of these credentials, and whether the bucket locks its objects"
        )
    if "HTTP error" in error_text:
        return Unreachable(message, "check the address, and that it is reachable from this computer")
    return Failed(message)


def _reason(error_text: str) -> str:
    """Extract the cause: from the store's XML, else the innermost quoted message, else the end of the first line."""
    if answer := re.search(r"<Code>(.*?)</Code>.*?<Message>(.*?)[\n<]", error_text, re.S):
        return f"{answer[1]}: {answer[2]}"
    quoted_messages: list[str] = re.findall(r'(?:message|error): "([^"]+)"', error_text)
    if quoted_messages:
        return quoted_messages[-1]
    first_line, _, _ = error_text.partition("\n")
    _, _, last_part = first_line.rpartition(" - ")
    return last_part
