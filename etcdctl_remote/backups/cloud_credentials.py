"""Credentials for an object store. They come from the environment or from the cloud tools' files, never from us.

If credentials are missing or incomplete, the library (obstore) asks the cloud's metadata server, and waits for minutes if
there is none. So we check them first, and a machine's own role is used only if the operator asks for it.
"""

from __future__ import annotations

import configparser
import json
import os
import re
import shlex
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from ..desired.inventory.backup_locations import StoreAddress
from ..desired.inventory.encoding import read_bounded
from ..errors import UsageError
from ..values.untrusted import line

S3_ENDPOINT = "aws_endpoint_url_s3"
"""The library prefers this option, and the variable of that name, to `endpoint`."""
# One string for each way to log in: its *selector* (the variable that chooses this way), then the variables that it needs.
_AMAZON_LOGINS = (
    "AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY",
    "AWS_WEB_IDENTITY_TOKEN_FILE AWS_ROLE_ARN",
    "AWS_SESSION_TOKEN AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY",
)
_CONTAINER_LOGINS = (
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
)
_GOOGLE_LOGINS = (
    "GOOGLE_APPLICATION_CREDENTIALS",
    "GOOGLE_SERVICE_ACCOUNT",
    "GOOGLE_SERVICE_ACCOUNT_PATH",
    "GOOGLE_SERVICE_ACCOUNT_KEY",
    "GOOGLE_BEARER_TOKEN",
)
_AZURE_LOGINS = (
    "AZURE_STORAGE_ACCOUNT_KEY",
    "AZURE_STORAGE_ACCESS_KEY",
    "AZURE_STORAGE_SAS_TOKEN",
    "AZURE_STORAGE_SAS_KEY",
    "AZURE_STORAGE_TOKEN",
    "AZURE_CLIENT_SECRET AZURE_CLIENT_ID AZURE_TENANT_ID",
    "AZURE_FEDERATED_TOKEN_FILE AZURE_CLIENT_ID AZURE_TENANT_ID",
)
_UNUSABLE_AMAZON = ("sso_session", "sso_start_url", "role_arn", "credential_process", "login_session")
_UNUSABLE_AZURE = ("AZURE_STORAGE_CONNECTION_STRING", "AZURE_STORAGE_KEY", "AZURE_CLIENT_CERTIFICATE_PATH")
_HINTS = {
    "s3": "export AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or run `aws configure`; with SSO, a role or a "
    'container\'s credentials, first run `eval "$(aws configure export-credentials --format env)"`',
    "gs": "run `gcloud auth application-default login`, or export GOOGLE_APPLICATION_CREDENTIALS=FILE.json with the key "
    'of a service account, or run `export GOOGLE_BEARER_TOKEN="$(gcloud auth application-default print-access-token)"`',
    "az": "export AZURE_STORAGE_ACCOUNT_KEY or AZURE_STORAGE_SAS_TOKEN; or run `az login` and export "
    "AZURE_USE_AZURE_CLI=true",
}
_CUSTOM_ENDPOINT = {"gs": ("base_url", "GOOGLE_BASE_URL"), "az": ("endpoint", "AZURE_STORAGE_ENDPOINT")}
"""The library's option for a custom endpoint, and the environment variable that holds it."""
_GOOGLE_FILE = ".config/gcloud/application_default_credentials.json"


def drop_empty_variables() -> None:
    """Unset the cloud variables that are empty, as CI systems leave them. The library would use the empty values."""
    for name, value in list(os.environ.items()):
        if not value and name.startswith(("AWS_", "GOOGLE_", "AZURE_")):
            os.environ.pop(name, None)


def read_store_options(place: StoreAddress, environ: Mapping[str, str] = os.environ) -> dict[str, str]:
    """Return the options that the library does not find by itself; UsageError if it has no credentials that it can use."""
    home = Path(environ.get("HOME") or "~").expanduser()
    if place.kind == "s3":
        return _read_amazon_options(place, environ, home)
    if place.kind == "gs":
        _check_google(place, environ, home)
    else:
        _check_azure(place, environ)
    name, variable = _CUSTOM_ENDPOINT[place.kind]
    return {name: _require_url(place, variable, environ[variable])} if environ.get(variable) else {}


def _check_google(place: StoreAddress, environ: Mapping[str, str], home: Path) -> None:
    file_variable, *other_variables = _GOOGLE_LOGINS
    if _first_set(other_variables, environ):
        return
    file = Path(environ.get(file_variable) or home / _GOOGLE_FILE)
    if not environ.get(file_variable) and not file.is_file():
        raise _refusal(place)
    with suppress(OSError, ValueError, LookupError, TypeError):  # the library reports a damaged file
        if not file.is_file():
            return
        kind = json.loads(read_bounded(file))["type"]
        if kind not in ("service_account", "authorized_user"):
            raise _refusal(
                place, f"{file} has credentials of the type {line(kind, 60)}, which is not supported"
            )


def _check_azure(place: StoreAddress, environ: Mapping[str, str]) -> None:
    uses_azure_cli = environ.get("AZURE_USE_AZURE_CLI", "").lower() in ("1", "true", "on", "yes", "y")
    usable = uses_azure_cli or _check_login_variables(place, _AZURE_LOGINS, environ)
    if not usable and (unsupported := _first_set(_UNUSABLE_AZURE, environ)):
        raise _refusal(place, f"{unsupported} is not supported")
    if not environ.get("AZURE_STORAGE_ACCOUNT_NAME"):
        raise UsageError(
            f"az://{place.host}: the storage account is not set", "export AZURE_STORAGE_ACCOUNT_NAME"
        )
    if not usable:
        raise _refusal(place)


def _read_amazon_options(place: StoreAddress, environ: Mapping[str, str], home: Path) -> dict[str, str]:
    """Return keys, region and endpoint. Options in the store's URL win over the environment, and that over the profile."""
    profile_variable = _first_set(("AWS_PROFILE", "AWS_DEFAULT_PROFILE"), environ)
    name = environ[profile_variable] if profile_variable else "default"
    config = Path(environ.get("AWS_CONFIG_FILE") or home / ".aws/config").expanduser()
    keys = Path(environ.get("AWS_SHARED_CREDENTIALS_FILE") or home / ".aws/credentials").expanduser()
    sections = [_read_section(config, "default") if name == "default" else None]
    sections += [_read_section(config, f"profile {name}"), _read_section(keys, name)]
    # A missing profile is an error, because it may have been meant to name another server.
    if name != "default" and all(section is None for section in sections):
        raise UsageError(
            f"s3://{place.host}: the profile {name} is in neither {config} nor {keys}",
            f"correct or unset {profile_variable}",
        )
    profile: dict[str, str] = {}
    for section in sections:
        profile |= section or {}
    settings = _choose_amazon_keys(place, environ, name, profile)
    if "region" in place.options:
        settings["region"] = place.options["region"]
    elif "region" in profile and not _first_set(("AWS_REGION", "AWS_DEFAULT_REGION"), environ):
        settings["region"] = profile["region"]
    if "endpoint" in place.options:
        settings[S3_ENDPOINT] = place.options["endpoint"]
    elif variable := _first_set(("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"), environ):
        settings[S3_ENDPOINT] = _require_url(place, variable, environ[variable])
    elif endpoint := _read_profile_endpoint(place, name, profile, config):
        settings[S3_ENDPOINT] = _require_url(place, f"endpoint_url of the profile {name}", endpoint)
    return settings


def _choose_amazon_keys(
    place: StoreAddress, environ: Mapping[str, str], name: str, profile: Mapping[str, str]
) -> dict[str, str]:
    """Choose the keys as Amazon's tools do: from the environment, else the profile, else the container.

    Only a profile's keys are returned, because the library finds the others itself.
    """
    if _check_login_variables(place, _AMAZON_LOGINS, environ):
        return {}
    if profile.get("aws_access_key_id") and profile.get("aws_secret_access_key"):
        names = ("access_key_id", "secret_access_key", "session_token")
        return {option: profile[f"aws_{option}"] for option in names if profile.get(f"aws_{option}")}
    if unsupported := _first_set(_UNUSABLE_AMAZON, profile):
        raise _refusal(place, f"the profile {name} uses {unsupported}, which is not supported")
    if not _check_login_variables(place, _CONTAINER_LOGINS, environ):
        raise _refusal(place)
    return {}


def _read_profile_endpoint(place: StoreAddress, name: str, profile: Mapping[str, str], config: Path) -> str:
    """Return a profile's `endpoint_url`.

    We cannot use an `endpoint_url` nested below `s3 =`. UsageError if it differs: the keys would go to the wrong server.
    """
    endpoint = profile.get("endpoint_url", "")
    fix = "export AWS_ENDPOINT_URL_S3="
    services = _read_section(config, f"services {profile['services']}") if "services" in profile else {}
    if services is None:
        raise UsageError(
            f"s3://{place.host}: {config} lacks the `services` section of the profile {name}",
            f"add it, or {fix}URL",
        )
    for where, section in (("a `services` section", services), ("an `s3` subsection", profile)):
        nested = re.search(r"^endpoint_url\s*=\s*(\S+)", section.get("s3", ""), re.M)
        if nested and nested[1] != endpoint:
            raise UsageError(
                f"s3://{place.host}: the profile {name} names its server in {where}, which is not supported",
                f"run `{fix}{shlex.quote(nested[1])}`, or add ?endpoint=URL to the address",
            )
    return endpoint


def _check_login_variables(place: StoreAddress, groups: Sequence[str], environ: Mapping[str, str]) -> bool:
    """Whether all variables of one way to log in are set; UsageError if only some of them are."""
    missing_by_selector = {}
    for group in groups:
        selector, *needed = group.split()
        if environ.get(selector):
            missing_by_selector[selector] = [name for name in needed if not environ.get(name)]
    has_complete_login = any(not missing for missing in missing_by_selector.values())
    if missing_by_selector and not has_complete_login:
        selector, missing = next(iter(missing_by_selector.items()))
        raise _refusal(place, f"{selector} cannot be used without {' and '.join(missing)}")
    return has_complete_login


def _require_url(place: StoreAddress, source: str, text: str) -> str:
    """Check an endpoint: the library crashes on one that is no URL."""
    if not re.fullmatch(r"https?://[^\s/?#]+(?:/[^\s?#]*)?", text):
        raise UsageError(
            f"{place.kind}://{place.host}: {source} is not a valid URL", "use https://host[:port]"
        )
    return text


def _read_section(file: Path, name: str) -> dict[str, str] | None:
    """Read one section of a file of `aws configure`; None if the file or the section is missing."""
    parser = configparser.RawConfigParser()
    try:
        parser.read(file, "utf-8")
    except (configparser.Error, UnicodeDecodeError) as error:
        raise UsageError(
            f"{file} cannot be read: {str(error).splitlines()[0]}", "fix the file, or run `aws configure`"
        ) from error
    return dict(parser[name]) if parser.has_section(name) else None


def _first_set(names: Iterable[str], values: Mapping[str, str]) -> str:
    """Return the first name that has a value; "" if none has."""
    return next((name for name in names if values.get(name)), "")


def _refusal(place: StoreAddress, why: str = "no credentials were found") -> UsageError:
    return UsageError(f"{place.kind}://{place.host}: {why}", _HINTS[place.kind])
