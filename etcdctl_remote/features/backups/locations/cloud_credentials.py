"""Credentials for Google and Azure; `amazon.py` has those for S3. They come from the environment or the cloud tools' files.

If credentials are missing or incomplete, the library (obstore) asks the cloud's metadata server, and waits for minutes if
there is none. So we check them first, and a machine's own role is used only if the operator asks for it.
"""

import json
import os
import re
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from ....desired.inventory.backup_locations import StoreAddress
from ....desired.inventory.encoding import read_bounded
from ....errors import UsageError
from ....local import presence
from ....values.untrusted import line

_GOOGLE_LOGINS = (
    "GOOGLE_APPLICATION_CREDENTIALS",
    "GOOGLE_SERVICE_ACCOUNT",
    "GOOGLE_SERVICE_ACCOUNT_PATH",
    "GOOGLE_SERVICE_ACCOUNT_KEY",
    "GOOGLE_BEARER_TOKEN",
)
# One string for each way to log in: its *selector* (the variable that chooses this way), then the variables that it needs.
_AZURE_LOGINS = (
    "AZURE_STORAGE_ACCOUNT_KEY",
    "AZURE_STORAGE_ACCESS_KEY",
    "AZURE_STORAGE_SAS_TOKEN",
    "AZURE_STORAGE_SAS_KEY",
    "AZURE_STORAGE_TOKEN",
    "AZURE_CLIENT_SECRET AZURE_CLIENT_ID AZURE_TENANT_ID",
    "AZURE_FEDERATED_TOKEN_FILE AZURE_CLIENT_ID AZURE_TENANT_ID",
)
_UNUSABLE_AZURE = ("AZURE_STORAGE_CONNECTION_STRING", "AZURE_STORAGE_KEY", "AZURE_CLIENT_CERTIFICATE_PATH")
_HINTS = {
    "s3": "export AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE; or run `aws configure` or `aws sso login`; "
    'with a code for MFA or this machine\'s role, first run `eval "$(aws configure export-credentials --format env)"`',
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
    if place.kind == "gs":
        _check_google(place, environ, home)
    else:
        _check_azure(place, environ)
    name, variable = _CUSTOM_ENDPOINT[place.kind]
    return {name: require_url(place, variable, environ[variable])} if environ.get(variable) else {}


def _check_google(place: StoreAddress, environ: Mapping[str, str], home: Path) -> None:
    file_variable, *other_variables = _GOOGLE_LOGINS
    if first_set(other_variables, environ):
        return
    file = Path(environ.get(file_variable) or home / _GOOGLE_FILE)
    if not environ.get(file_variable) and not presence.is_file(file):
        raise refusal(place)
    with suppress(OSError, ValueError, LookupError, TypeError):  # the library reports a damaged file
        if not presence.is_file(file):
            return
        kind = json.loads(read_bounded(file))["type"]
        if kind not in ("service_account", "authorized_user"):
            raise refusal(
                place, f"{file} has credentials of the type {line(kind, 60)}, which is not supported"
            )


def _check_azure(place: StoreAddress, environ: Mapping[str, str]) -> None:
    uses_azure_cli = environ.get("AZURE_USE_AZURE_CLI", "").lower() in ("1", "true", "on", "yes", "y")
    usable = uses_azure_cli or _check_login_variables(place, _AZURE_LOGINS, environ)
    if not usable and (unsupported := first_set(_UNUSABLE_AZURE, environ)):
        raise refusal(place, f"{unsupported} is not supported")
    if not environ.get("AZURE_STORAGE_ACCOUNT_NAME"):
        raise UsageError(
            f"az://{place.host}: the storage account is not set", "export AZURE_STORAGE_ACCOUNT_NAME"
        )
    if not usable:
        raise refusal(place)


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
        raise refusal(place, f"{selector} cannot be used without {' and '.join(missing)}")
    return has_complete_login


def require_url(place: StoreAddress, source: str, text: str) -> str:
    """Check an endpoint: the library crashes on one that is no URL."""
    if not re.fullmatch(r"https?://[^\s/?#]+(?:/[^\s?#]*)?", text):
        raise UsageError(
            f"{place.kind}://{place.host}: {source} is not a valid URL", "use https://host[:port]"
        )
    return text


def first_set(names: Iterable[str], values: Mapping[str, str]) -> str:
    """Return the first name that has a value; "" if none has."""
    return next((name for name in names if values.get(name)), "")


def refusal(place: StoreAddress, why: str = "no credentials were found") -> UsageError:
    return UsageError(f"{place.kind}://{place.host}: {why}", _HINTS[place.kind])
