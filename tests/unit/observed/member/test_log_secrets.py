"""Passwords and discovery tokens are removed from a member's log when it is parsed."""

import json

import pytest

from etcdctl_remote.observed.diagnosis.journal_lines import parse
from etcdctl_remote.observed.member.log_secrets import without_secrets


def zap(msg, **fields):
    """Return a line of etcd's JSON log. `variable_name=` becomes the field `variable-name`."""
    return json.dumps(
        {"level": "info", "msg": msg, **{name.replace("_", "-"): each for name, each in fields.items()}}
    )


# Each message, and a text that must be left of it. Every secret begins with "hunter".
WITH_SECRET = {
    "unrecognized environment variable ETCD_ROOT_PASSWORD=hunter 2": "ETCD_ROOT_PASSWORD=…",
    "unrecognized environment variable ETCD_ROOT_PW=hunter2": "ETCD_ROOT_PW=…",
    "recognized and used environment variable ETCD_DISCOVERY=http://d.test/hunter2": "ETCD_DISCOVERY=…",
    "discovery URL= https://d.test/hunter2": "https://d.test/…",
    "dial https://me:hunter2@proxy.test failed": "https://…@proxy.test",
    "Ignoring invalid environment assignment 'export ETCD_X=hunter2': /etc/etcd.env": "ETCD_X=…': /etc/etcd.env",
    '/etc/e.service:7: Unbalanced quoting, ignoring: "/bin/login hunter2"': "/etc/e.service:7: Unbalanced quoting",
    'invalid value "hunter2" for flag -discovery-password: too short': "for flag -discovery-password",
    "Ignoring invalid environment assignment 'export db_pw=hunter2': /etc/etcd.env": "db_pw=…': /etc/etcd.env",
    "unrecognized environment variable ETCD_root_pw=hunter2": "ETCD_root_pw=…",
    "/etc/e.service:7: Unknown key 'etcdctl --user root:hunter2 --a' in section [Service], ignoring.": "key 'etcdctl…",
    "/etc/e.service:7: Failed to resolve unit specifiers in root:hunter%z": "unit specifiers in …",
    "failed: etcdctl --user root:hunter2 get a": "etcdctl --user …",
    'request "name:root password:hunter2" took too long': "password:…",
    zap("peers", urls=["https://me:hunter2@n1.test"]): "n1.test",
    "etcd --discovery-token hunter2 --name n1": "--discovery-token …",
    zap("unrecognized environment variable", environment_variable='ETCD_PW="hunter2'): "ETCD_PW=…",
    zap(
        "recognized", variable_name="ETCD_DISCOVERY_PASSWORD", variable_value="hunter2"
    ): "ETCD_DISCOVERY_PASSWORD",
    zap("Running: ", args=["etcd", "--discovery-password", "hunter2"]): "Running",
    zap("starting", discovery_token="hunter2", initial_cluster_token="hunter2"): "initial-cluster-token",
    zap("failed to get from discovery server", path="/hunter2/_config/size"): "discovery server",
}


@pytest.mark.parametrize(("message", "kept"), WITH_SECRET.items())
def test_a_secret_is_hidden_and_its_name_is_kept(message, kept):
    cleaned = parse(json.dumps({"MESSAGE": message})).text
    assert "hunter" not in cleaned
    assert kept in cleaned


@pytest.mark.parametrize(
    "trace", ["+ fetch-key admin hunter2", "++ echo hunter2", "+start.sh:3: login hunter2"]
)
def test_a_shell_trace_is_no_evidence_and_the_log_shows_none_of_its_words(trace):
    assert parse(json.dumps({"MESSAGE": trace})) is None
    assert without_secrets(trace) == "+ …"


@pytest.mark.parametrize(
    "message",
    [
        "recognized and used environment variable ETCD_DATA_DIR=/var/lib/etcd",
        "recognized and used environment variable ETCD_INITIAL_CLUSTER_TOKEN=prod",
        "/etc/e.service:9: Unknown key '--listen-peer-urls' in section [Service], ignoring.",
        "x509: certificate for SERIALNUMBER=7,CN=n1 has expired",
        "skipped because of an unmet condition check (ConditionPathExists=/gone)",
        "fatal error: malformed GOMEMLIMIT; see `go doc runtime/debug.SetMemoryLimit`",
        zap("recognized", variable_name="ETCD_NAME", variable_value="n1"),
        zap("discovery failed", error="open /var/lib/etcd/.touch: read-only file system"),
        zap("starting", discovery_url="", initial_cluster_token="prod", name=""),
    ],
)
def test_other_lines_stay_as_they_are(message):
    assert without_secrets(message) == message
