"""The configuration of a foreign etcd is read as etcd reads it, and its content is never executed.

A *foreign* etcd is one that we did not install. `from_process` takes the words of its command line and its environment,
and `from_file` the text of its `--config-file`. Both return a map from flag names to values.
"""

import pytest
import yaml
from hypothesis import example, given
from hypothesis import strategies as st

from etcdctl_remote.engine.installation.discovery.config import from_file, from_process
from tests.unit import untrusted_input

PRINTABLE = untrusted_input.TEXT.filter(lambda text: text and text.isprintable())


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        pytest.param(["--name=a", "-data-dir", "/d"], {"name": "a", "data-dir": "/d"}, id="one dash or two"),
        pytest.param(
            ["--client-cert-auth", "--name", "--a"],
            {"client-cert-auth": "true", "name": "--a"},
            id="only a boolean takes no next word",
        ),
        pytest.param(
            ["--enable-v2=T", "--pre-vote=0"],
            {"enable-v2": "true", "pre-vote": "false"},
            id="spellings of booleans",
        ),
        pytest.param(["--name=a", "--name=b=c"], {"name": "b=c"}, id="the last wins"),
        pytest.param(["--cors=", "--wal-dir", ""], {}, id="empty values are dropped"),
        pytest.param(["--name=a", "--", "--name=b"], {"name": "a"}, id="flags end at two dashes"),
    ],
)
def test_flags_are_parsed_as_go_parses_them(words, expected):
    assert from_process(words, []) == expected


def test_a_flag_wins_over_a_variable_and_unknown_variables_are_ignored():
    environment = [
        "ETCD_NAME=env",
        "ETCD_MAX_WALS=7",
        "ETCD_VERSION_X=3",
        "ETCD_cors=x",
        "ETCD_WAL_DIR=",
        "GOGC=5",
        "",
    ]
    assert from_process(["--name=flag"], environment) == {"name": "flag", "max-wals": "7"}


def test_a_config_file_gives_the_same_names_as_flags():
    """etcd ignores `cert-file` at the top of a file, and reads a bare duration as nanoseconds."""
    text = """
    name: 'node1'
    cert-file: /ignored
    unknown: [1]
    wal-dir:
    enable-v2: yes
    log-outputs: [stderr, /var/log/etcd/x]
    grpc-keepalive-timeout: 5000
    client-transport-security: {cert-file: /c, client-cert-auth: false, nonsense: 1}
    peer-transport-security: {trusted-ca-file: /ca, allowed-cn: [etcd]}
    """
    assert from_file(text) == {
        "name": "node1",
        "enable-v2": "true",
        "log-outputs": "stderr,/var/log/etcd/x",
        "grpc-keepalive-timeout": "5000ns",
        "cert-file": "/c",
        "client-cert-auth": "false",
        "peer-trusted-ca-file": "/ca",
        "peer-cert-allowed-cn": "etcd",
    }


@pytest.mark.parametrize(
    "text",
    [
        "",
        "- a",
        "name: [[a]]",
        "name: !!python/object/apply:os.getpid []",
        "a: {",
        'name: "a\\nb"',
        pytest.param("- " * 1000, id="deep"),
    ],
)
def test_a_config_file_that_is_no_plain_map_is_refused(text):
    with pytest.raises(ValueError, match=r"config file|control character"):
        from_file(text)


@given(PRINTABLE)
def test_a_value_arrives_unchanged_however_it_is_given(value):
    ways = (
        from_process([f"--cors={value}"], []),
        from_process(["-cors", value], []),
        from_process([], [f"ETCD_CORS={value}"]),
        from_file(yaml.safe_dump({"cors": value})),
    )
    assert ways == ({"cors": value},) * 4


@untrusted_input.few_examples
@given(st.lists(untrusted_input.TEXT | untrusted_input.TEXT.map("--name={}".format)), untrusted_input.TEXT)
@example(["-\U000e0fff"], "")  # an unassigned character
def test_any_input_gives_printable_settings_or_one_line(words, text):
    """Neither a setting nor an error may carry a control character to the terminal."""
    readers = (
        lambda: from_process(words, [f"ETCD_NAME={text}", text]),
        lambda: from_file(f"name: {text}"),
    )
    for read in readers:
        try:
            texts = list(read().values())
        except ValueError as error:
            texts = [str(error)]
        assert all(map(str.isprintable, texts))
