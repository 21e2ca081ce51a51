"""moto's server, with one rule of Amazon's that it lacks: each upload or part for a locked bucket needs a checksum.

`python -m tests.contract.s3_server PORT`
"""

import base64
import hashlib
import io
import re
import sys
from collections.abc import Callable, Iterable
from typing import Any

lazy from moto.moto_server.werkzeug_app import (
    DomainDispatcherApplication,
    MotoRequestHandler,
    create_backend_app,
)
lazy from werkzeug.serving import run_simple

LOCKED = "locked"
"""The bucket that locks every new object for a day."""
MISSING = (
    "Content-MD5 OR x-amz-checksum- HTTP header is required for Put {} requests with Object Lock parameters"
)


class RequireChecksums:
    """Refuses an upload with a missing or wrong checksum, as Amazon does."""

    def __init__(self, server: Callable[..., Iterable[bytes]]) -> None:
        self.server = server

    def __call__(self, request: dict[str, Any], start: Callable[..., Any]) -> Iterable[bytes]:
        if request["REQUEST_METHOD"] == "PUT" and re.match(f"/{LOCKED}/.", request["PATH_INFO"]):
            content = request["wsgi.input"].read(int(request["CONTENT_LENGTH"]))
            checksum = request.get("HTTP_X_AMZ_CHECKSUM_SHA256")
            if checksum is None:
                upload_kind = "Part" if "partNumber" in request["QUERY_STRING"] else "Object"
                return send_error(start, "InvalidRequest", MISSING.format(upload_kind))
            if base64.b64decode(checksum) != hashlib.sha256(content).digest():
                return send_error(
                    start, "BadDigest", "The SHA256 you specified did not match what we received."
                )
            request["wsgi.input"] = io.BytesIO(content)
            # moto needs this header, although Amazon does not.
            request["HTTP_X_AMZ_SDK_CHECKSUM_ALGORITHM"] = "SHA256"
        return self.server(request, start)


def send_error(start: Callable[..., Any], code: str, message: str) -> list[bytes]:
    """Send an error response in S3's format."""
    body = f"<Error><Code>{code}</Code><Message>{message}</Message></Error>".encode()
    start("400 Bad Request", [("Content-Type", "application/xml"), ("Content-Length", str(len(body)))])
    return [body]


if __name__ == "__main__":
    served = RequireChecksums(DomainDispatcherApplication(create_backend_app))
    run_simple("127.0.0.1", int(sys.argv[1]), served, threaded=True, request_handler=MotoRequestHandler)
