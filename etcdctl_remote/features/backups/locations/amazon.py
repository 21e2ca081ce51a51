"""The login to S3. botocore reads Amazon's variables and profiles, and sends the few requests that obstore lacks.

botocore is part of an optional extra and slow to load, so only a `Bucket` on S3 imports this module.

A machine's own role is used only if a profile asks for it with `credential_source`. Otherwise forgotten keys would mean a
wait for a metadata server, or backups that are written under another identity.
"""

import os
import re
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

from botocore import exceptions
from botocore.config import Config
from botocore.parsers import ResponseParserError
from botocore.session import Session

from ....desired.inventory.backup_locations import StoreAddress
from ....desired.inventory.encoding import read_bounded
from ....errors import Unreachable, UsageError
from ....values.untrusted import line
from .cloud_credentials import first_set, refusal, require_url

if TYPE_CHECKING:
    from obstore.store import S3Credential

_VARIABLES = {
    "profile": (None, ["AWS_PROFILE", "AWS_DEFAULT_PROFILE"], None, None),
    "region": ("region", ["AWS_REGION", "AWS_DEFAULT_REGION"], "us-east-1", None),
    "defaults_mode": (None, None, "legacy", None),  # a profile's `auto` would ask the metadata server
}
"""The variables in the order in which the `aws` command reads them. botocore's own order differs."""
_REQUESTS = Config(
    connect_timeout=10, read_timeout=20, retries={"total_max_attempts": 2}, s3={"addressing_style": "path"}
)
_REGION = re.compile(r"[A-Za-z0-9_-]{1,64}")
# The last three come from a `credential_process` that is missing or prints no JSON object, or from a damaged answer.
_ERRORS = (
    exceptions.BotoCoreError,
    exceptions.ClientError,
    ResponseParserError,
    RuntimeError,  # renewed keys have already expired
    OSError,
    ValueError,
    AttributeError,
)


class AmazonLogin:
    """The keys, region and server for one bucket. Its address wins over the environment, and that over the profile."""

    def __init__(self, place: StoreAddress) -> None:
        """Raise UsageError if there are no credentials. A role is not assumed before the first request."""
        self._place = place
        self._session = Session(_VARIABLES)
        self._session.set_default_client_config(_REQUESTS)
        with self._translated_errors():
            profile = self._session.get_scoped_config()
            if "region" in place.options:  # a role is then asked for in that region too
                self._session.set_config_variable("region", place.options["region"])
            self._region = self._session.get_config_variable("region")
            self._endpoint = place.options.get("endpoint") or self._find_endpoint(profile)
            self._ca_bundle = os.path.expanduser(self._session.get_config_variable("ca_bundle") or "")  # noqa: PTH111
            self._session.get_component("credential_provider").remove("iam-role")
            self._credentials = self._session.get_credentials()
        if self._credentials is None:
            raise refusal(place)
        if self._credentials.method == "assume-role" and self._asks_for_code(profile):
            raise refusal(place, "the profile asks for a code (mfa_serial), which is not supported")

    @property
    def options(self) -> dict[str, str]:
        """The options for obstore. It prefers `aws_endpoint_url_s3`, and the variable of that name, to `endpoint`."""
        options = {"region": self._region, "aws_endpoint_url_s3": self._endpoint or self._in_other_domain()}
        return {name: value for name, value in options.items() if value}

    def read_ca_options(self) -> dict[str, bytes]:
        """Return obstore's client option that trusts the CAs in `AWS_CA_BUNDLE`, or in the profile's `ca_bundle`."""
        try:
            return {"root_certificate": read_bounded(Path(self._ca_bundle))} if self._ca_bundle else {}
        except OSError as error:
            raise UsageError(
                f"AWS_CA_BUNDLE: {self._ca_bundle} cannot be read: {error.strerror}",
                "set it to a readable file",
            ) from error

    def keys(self) -> S3Credential:
        """Return keys for one request. botocore keeps them, and renews them before they expire."""
        with self._translated_errors():
            keys = self._credentials.get_frozen_credentials()
        return {
            "access_key_id": keys.access_key,
            "secret_access_key": keys.secret_key,
            "token": keys.token,
            "expires_at": datetime.now(UTC),
        }

    def ask(self, operation: str, **parameters: str) -> dict[str, Any] | None:
        """Send a request about the bucket, by botocore's name for it; None if the store refuses or fails."""
        try:
            return dict(getattr(self._client, operation)(Bucket=self._place.host, **parameters))
        except _ERRORS:
            return None

    def find_other_region(self) -> str:
        """Ask for the bucket's region, which S3 names also in a refusal. Empty if it names none, or the one that we use."""
        try:
            answer = self._client.head_bucket(Bucket=self._place.host)
        except exceptions.ClientError as refused:
            answer = refused.response
        except _ERRORS:
            return ""
        region: str = answer.get("ResponseMetadata", {}).get("HTTPHeaders", {}).get("x-amz-bucket-region", "")
        return region if _REGION.fullmatch(region) and region != self._region else ""

    @cached_property
    def _client(self) -> Any:
        trusted = (
            self._ca_bundle or ssl.get_default_verify_paths().cafile
        )  # obstore trusts the system's CAs too
        return self._session.create_client(
            "s3", self._region, endpoint_url=self._endpoint or None, verify=trusted
        )

    def _in_other_domain(self) -> str:
        """Return Amazon's server for a region outside amazonaws.com, as in China. obstore knows only that domain."""
        for partition in self._session.get_data("partitions")["partitions"]:
            domain = partition["outputs"]["dnsSuffix"]
            if domain != "amazonaws.com" and re.match(partition["regionRegex"], self._region):
                return f"https://s3.{self._region}.{domain}"
        return ""

    def _asks_for_code(self, profile: dict[str, Any]) -> bool:
        """Whether a role on the way to the keys needs an MFA code. botocore has refused any loop but `a → a`."""
        source = self._session.full_config["profiles"].get(profile.get("source_profile"), {})
        return "mfa_serial" in profile or (
            "role_arn" in source and "aws_access_key_id" not in source and self._asks_for_code(source)
        )

    def _find_endpoint(self, profile: dict[str, Any]) -> str:
        """Return the server that is configured for S3, if any. If one were overlooked, backups would go to Amazon."""
        if variable := first_set(("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"), os.environ):
            return require_url(self._place, variable, os.environ[variable])
        services = self._session.full_config.get("services", {}).get(profile.get("services"), {})
        if "services" in profile and not services:
            raise UsageError(
                f"s3://{self._place.host}: the profile's section `services {profile['services']}` is missing",
                "add it, or export AWS_ENDPOINT_URL_S3=URL",
            )
        for section in (services.get("s3"), profile.get("s3"), profile):
            if section and (endpoint := section.get("endpoint_url")):
                return require_url(self._place, "the profile's endpoint_url", endpoint)
        return ""

    @contextmanager
    def _translated_errors(self) -> Iterator[None]:
        try:
            yield
        except (exceptions.ConnectionError, exceptions.HTTPClientError) as error:
            raise Unreachable(
                f"s3://{self._place.host}: the login has failed: {line(str(error), 300)}",
                "check that this server is reachable from this computer",
            ) from error
        except _ERRORS as error:
            raise refusal(self._place, f"the login has failed: {line(str(error).strip(), 300)}") from error
