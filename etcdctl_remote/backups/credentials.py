"""Credentials for an object store. They come from the environment or from the cloud tools' files, never from us.

As a last resort the library asks the cloud's metadata server, and waits for minutes if there is none. So we look for
credentials first, and a machine's own role is used only if the operator asks for it.
"""

from __future__ import annotations

import configparser
import os
from collections.abc import Iterable, Mapping
from pathlib import Path

from ..desired.inventory.places import StoreAddress
from ..errors import UsageError

_AMAZON = (
    "AWS_ACCESS_KEY_ID",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
)
_GOOGLE = (
    "GOOGLE_APPLICATION_CREDENTIALS",
    "GOOGLE_SERVICE_ACCOUNT",
    "GOOGLE_SERVICE_ACCOUNT_PATH",
    "GOOGLE_SERVICE_ACCOUNT_KEY",
    "GOOGLE_BEARER_TOKEN",
)
_AZURE = (
    "AZURE_STORAGE_ACCOUNT_KEY",
    "AZURE_STORAGE_ACCESS_KEY",
    "AZURE_STORAGE_SAS_TOKEN",
    "AZURE_STORAGE_SAS_KEY",
    "AZURE_STORAGE_TOKEN",
    "AZURE_CLIENT_SECRET",
    "AZURE_FEDERATED_TOKEN_FILE",
    "AZURE_USE_AZURE_CLI",
)
_ELSEWHERE = {"gs": ("base_url", "GOOGLE_BASE_URL"), "az": ("endpoint", "AZURE_STORAGE_ENDPOINT")}
"""The library's option for a custom endpoint, and the environment variable that holds it."""
_GOOGLE_FILE = ".config/gcloud/application_default_credentials.json"


def options(place: StoreAddress, environ: Mapping[str, str] = os.environ) -> dict[str, str]:
    """Return what the library does not find by itself; UsageError at once if there are no credentials."""
    home = Path(environ.get("HOME") or "~").expanduser()
    if place.kind == "s3":
        return _amazon(place, environ, home)
    if place.kind == "gs" and not _any(_GOOGLE, environ) and not (home / _GOOGLE_FILE).is_file():
        raise _nobody(
            place,
            "run `gcloud auth application-default login`, or export GOOGLE_APPLICATION_CREDENTIALS=FILE.json",
        )
    if place.kind == "az" and not environ.get("AZURE_STORAGE_ACCOUNT_NAME"):
        raise UsageError(
            f"az://{place.host}: the storage account is not set", "export AZURE_STORAGE_ACCOUNT_NAME"
        )
    if place.kind == "az" and not _any(_AZURE, environ):
        raise _nobody(
            place,
            "export AZURE_STORAGE_ACCOUNT_KEY or AZURE_STORAGE_SAS_TOKEN; or run `az login` and export "
            "AZURE_USE_AZURE_CLI=true",
        )
    name, variable = _ELSEWHERE[place.kind]
    return {name: environ[variable]} if environ.get(variable) else {}


def _amazon(place: StoreAddress, environ: Mapping[str, str], home: Path) -> dict[str, str]:
    """Read the profile of `aws configure`. The environment overrides it, and the address overrides both."""
    profile = environ.get("AWS_PROFILE") or "default"
    section = profile if profile == "default" else f"profile {profile}"
    said = _section(Path(environ.get("AWS_CONFIG_FILE") or home / ".aws/config").expanduser(), section)
    keys = _section(
        Path(environ.get("AWS_SHARED_CREDENTIALS_FILE") or home / ".aws/credentials").expanduser(), profile
    )
    found = {}
    if not _any(("AWS_REGION", "AWS_DEFAULT_REGION"), environ) and "region" in said:
        found["region"] = said["region"]
    if (
        endpoint := environ.get("AWS_ENDPOINT_URL_S3")
        or environ.get("AWS_ENDPOINT_URL")
        or said.get("endpoint_url")
    ):
        found["endpoint"] = endpoint
    if not _any(_AMAZON, environ):
        keys = said | keys
        if not {"aws_access_key_id", "aws_secret_access_key"} <= set(keys):
            raise _nobody(
                place,
                "export AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or run `aws configure`; with SSO or a role, first run "
                '`eval "$(aws configure export-credentials --format env)"`',
            )
        names = ("access_key_id", "secret_access_key", "session_token")
        found |= {name: keys[f"aws_{name}"] for name in names if f"aws_{name}" in keys}
    return found | dict(place.options)


def _section(file: Path, name: str) -> dict[str, str]:
    """Read one section of such a file. A missing file or section is empty."""
    parser = configparser.RawConfigParser()
    try:
        parser.read(file, "utf-8")
    except (configparser.Error, UnicodeDecodeError) as error:
        raise UsageError(
            f"{file} cannot be read: {str(error).splitlines()[0]}", "fix the file, or run `aws configure`"
        ) from error
    return dict(parser[name]) if parser.has_section(name) else {}


def _any(names: Iterable[str], environ: Mapping[str, str]) -> bool:
    return any(environ.get(name) for name in names)


def _nobody(place: StoreAddress, way: str) -> UsageError:
    return UsageError(f"{place.kind}://{place.host}: no credentials were found", way)
