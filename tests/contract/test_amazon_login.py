"""Amazon's profiles and variables lead to the right keys and server. moto answers for S3 and for STS, which gives roles."""

import hashlib
import json
from datetime import UTC, datetime, timedelta

import pytest

from etcdctl_remote.desired.inventory.backup_locations import parse
from etcdctl_remote.errors import Unreachable, UsageError
from etcdctl_remote.features.backups.locations.amazon import AmazonLogin
from etcdctl_remote.features.backups.locations.cloud import Bucket

from .object_stores import moto

pytestmark = pytest.mark.usefixtures("no_cloud_credentials")

URL = "s3://backups/login"
ENDPOINT = "aws_endpoint_url_s3"
KEYS = "aws_access_key_id = A\naws_secret_access_key = B%\n"
ROLE = f"[default]\nrole_arn = arn:aws:iam::123456789012:role/backups\nsource_profile = own\n%s[profile own]\n{KEYS}"
CHAINED = "[profile chained]\nrole_arn = arn:aws:iam::123456789012:role/other\nsource_profile = default\n"


@pytest.fixture(scope="module")
def server():
    with moto() as port:
        yield f"http://127.0.0.1:{port}"


@pytest.fixture
def configure(tmp_path, monkeypatch):
    """Return a function that writes `~/.aws/config`, and sets variables."""
    (tmp_path / ".aws").mkdir()

    def write(config, **variables):
        (tmp_path / ".aws/config").write_text(config)
        for name, value in variables.items():
            monkeypatch.setenv(name, value)

    return write


def role(extra=""):
    return ROLE.replace("%s", extra)


def found(url=URL):
    login = AmazonLogin(parse(url))
    return login.keys()["access_key_id"], login.options


def open_bucket(server):
    url = f"{URL}?endpoint={server}"
    return Bucket(url, parse(url))


def test_the_address_wins_over_variables_and_those_over_the_profile(configure, tmp_path):
    config = f"[default]\n{KEYS}region = one\n[profile nas]\nregion = two\nendpoint_url = https://nas:9000\n"
    (tmp_path / ".aws/credentials").write_text("[nas]\naws_access_key_id = C\naws_secret_access_key = D\n")
    configure(config)
    assert found() == ("A", {"region": "one"})
    configure(config, AWS_PROFILE="nas", AWS_DEFAULT_PROFILE="default")
    assert found() == ("C", {"region": "two", ENDPOINT: "https://nas:9000"})
    configure(config, AWS_ACCESS_KEY_ID="E", AWS_SECRET_ACCESS_KEY="F", AWS_REGION="three")
    assert found() == ("E", {"region": "three", ENDPOINT: "https://nas:9000"})
    assert found(f"{URL}?endpoint=https://other&region=four")[1] == {
        "region": "four",
        ENDPOINT: "https://other",
    }


@pytest.mark.parametrize(
    ("rest", "options"),
    [
        ("services = own\n[services own]\ns3 =\n  endpoint_url = https://nas", {ENDPOINT: "https://nas"}),
        ("s3 =\n  endpoint_url = https://nas", {ENDPOINT: "https://nas"}),
        ("services = own\n[services own]\ndynamodb =\n  endpoint_url = https://nas", {}),
    ],
)
def test_a_server_that_is_named_only_for_s3_is_used(configure, rest, options):
    configure(f"[default]\n{KEYS}{rest}")
    assert found() == ("A", {"region": "us-east-1", **options})


@pytest.mark.parametrize(
    ("region", "domain"), [("cn-north-1", "amazonaws.com.cn"), ("eusc-de-east-1", "amazonaws.eu")]
)
def test_a_region_outside_the_usual_domain_gets_its_server(configure, region, domain):
    configure(f"[default]\n{KEYS}region = {region}")
    assert found()[1][ENDPOINT] == f"https://s3.{region}.{domain}"


def test_a_profile_of_aws_login_gives_its_keys(configure, tmp_path):
    keys = dict.fromkeys(("accessKeyId", "secretAccessKey", "sessionToken", "accountId"), "L")
    token = dict.fromkeys(("refreshToken", "dpopKey", "clientId"), "unused")
    token["accessToken"] = keys | {"expiresAt": "2999-01-01T00:00:00Z"}
    (tmp_path / f"{hashlib.sha256(b'me').hexdigest()}.json").write_text(json.dumps(token))
    configure("[default]\nlogin_session = me", AWS_LOGIN_CACHE_DIRECTORY=str(tmp_path))
    assert found()[0] == "L"


@pytest.mark.parametrize(
    ("config", "variables", "expected"),
    [
        ("", {}, "no credentials were found"),
        ("region = one", {}, "Unable to parse config file"),
        (f"[default]\n{KEYS}services = own", {}, "`services own` is missing"),
        (f"[default]\n{KEYS}", {"AWS_PROFILE": "typo"}, r"profile \(typo\) could not be found"),
        (f"[default]\n{KEYS}", {"AWS_ENDPOINT_URL": "nas:9000"}, "AWS_ENDPOINT_URL is not a valid URL"),
        ("", {"AWS_ACCESS_KEY_ID": "A"}, "missing: AWS_SECRET_ACCESS_KEY"),
        ("", {"AWS_WEB_IDENTITY_TOKEN_FILE": "x"}, "no role ARN"),
        ("[default]\ncredential_process = /no/such/vault", {}, "/no/such/vault"),
        ("[default]\ncredential_process = sh -c 'echo locked >&2; exit 1'", {}, "locked"),
        ("[default]\ncredential_process = echo 1", {}, "the login has failed"),
        (role("mfa_serial = phone\n"), {}, "mfa_serial"),
        (role("mfa_serial = phone\n") + CHAINED, {"AWS_PROFILE": "chained"}, "mfa_serial"),
    ],
)
def test_an_unusable_login_is_refused_with_its_reason(configure, config, variables, expected):
    configure(config, **variables)
    with pytest.raises(UsageError, match=f"s3://backups: .*{expected}"):
        AmazonLogin(parse(URL))


def test_the_machines_own_role_is_not_searched_for(configure):
    """The test run has switched that search off too, so only botocore's list of sources shows it."""
    configure(f"[default]\n{KEYS}")
    sources = AmazonLogin(parse(URL))._session.get_component("credential_provider").providers
    assert {"env", "iam-role"} & {source.METHOD for source in sources} == {"env"}


def test_no_profile_makes_botocore_ask_the_machine_for_its_region(configure):
    configure(f"[default]\n{KEYS}defaults_mode = auto", AWS_DEFAULTS_MODE="auto")
    assert AmazonLogin(parse(URL))._session.get_config_variable("defaults_mode") == "legacy"


@pytest.mark.slow
def test_a_role_takes_its_keys_from_the_credential_source(configure, server):
    configure(
        "[default]\nrole_arn = arn:aws:iam::123456789012:role/backups\ncredential_source = EcsContainer",
        AWS_CONTAINER_CREDENTIALS_FULL_URI=f"{server}/latest/meta-data/iam/security-credentials/default-role",
        AWS_ENDPOINT_URL_STS=server,
    )
    assert found()[0].startswith("ASIA")


@pytest.mark.slow
def test_a_role_is_assumed_and_stores_a_file(configure, server, tmp_path):
    configure(role(), AWS_ENDPOINT_URL_STS=server)
    bucket = open_bucket(server)
    (tmp_path / "one").write_bytes(b"one")
    bucket.put("one", tmp_path / "one", lambda count: None)
    assert bucket.sizes() == {"one": 3}
    assert [entry["Key"] for entry in bucket.query("list_object_versions")["Versions"]] == ["login/one"]
    assert found()[0].startswith("ASIA")  # the prefix of temporary keys


@pytest.mark.slow
def test_a_silent_server_for_roles_fails_only_the_requests(configure, server):
    """Opening must work, or the backup would reach no other location either."""
    configure(role())
    bucket = open_bucket(server)
    with pytest.raises(Unreachable, match=r"the login has failed: .*127\.0\.0\.1:9/"):
        bucket.sizes()


@pytest.mark.slow
@pytest.mark.parametrize(("minutes", "is_renewed"), [(60, False), (5, True)])
def test_a_credential_process_runs_again_only_before_its_keys_expire(
    configure, server, tmp_path, minutes, is_renewed
):
    expiry = datetime.now(UTC) + timedelta(minutes=minutes)
    keys = {"Version": 1, "AccessKeyId": "A", "SecretAccessKey": "B", "Expiration": expiry.isoformat()}
    (tmp_path / "vault").write_text(f"echo >>{tmp_path}/calls; echo '{json.dumps(keys)}'")
    configure(f"[default]\ncredential_process = sh {tmp_path}/vault")
    open_bucket(server).sizes()
    assert (len((tmp_path / "calls").read_text()) > 1) == is_renewed
