"""What Patroni's and the API server's settings say about etcd. But for `OneFile`, the real scripts read real files."""

import json
import os
import subprocess
import sys
import traceback
from dataclasses import dataclass

import pytest

from etcdctl_remote.features.applications import api_server, patroni
from etcdctl_remote.features.applications.client_port import Api
from etcdctl_remote.features.applications.files import ApplicationFile, ApplicationFiles, PathKind
from etcdctl_remote.features.applications.programs import FileView, FoundProgram, ProgramState
from etcdctl_remote.features.applications.settings import BadSettings, NotJudged
from etcdctl_remote.features.applications.tls_files import read_tls_files
from etcdctl_remote.observed.host.owners_files import Reader
from etcdctl_remote.values import untrusted
from etcdctl_remote.values.finding import Clue
from tests.matrix.mistakes.certificates import Certificate, key_pem, new_key
from tests.shells import runs
from tests.simulation.fake_hosts import LocalHost

PASSWORD = "hunter2"


def files_of(folder, *arguments, host=None, environment=None, **program_fields):
    """Return access to the files of a program with these arguments, which runs in `folder` as this user."""
    program_fields.setdefault("view", FileView(str(folder)))
    program = FoundProgram(
        "any", "any.service", arguments, environment or {}, reader=Reader(str(os.getuid())), **program_fields
    )
    return ApplicationFiles(host or LocalHost("db1"), program)


@dataclass(frozen=True)
class OneFile(ApplicationFiles):
    """A program's only file. The tests of its content need no script to find and read it."""

    content: bytes

    def look(self, *paths):
        return dict.fromkeys(paths, ApplicationFile(PathKind.FILE))

    def settings_texts(self, paths):
        return dict.fromkeys(paths, self.content)


def read_patroni(folder, text, **environment):
    files = files_of(folder, "p.yml", environment=environment)
    content = text if isinstance(text, bytes) else text.encode()
    (settings,) = patroni.read(OneFile(files.host, files.program, content))
    return settings


def urls(settings):
    return ",".join(map(str, settings.urls))


@pytest.mark.parametrize(
    ("section", "expected"),
    [
        ("hosts: 'a:1, b,'", "http://a:1,http://b:2379"),
        ("hosts: [a, '[fd00::1]:2'], port: 7, protocol: https", "https://a:7,https://[fd00::1]:2"),
        ("host: 'a:1', port: 7", "http://a:7"),
        ("host: a, hosts: [b], cacert: ca.pem", "http://b:2379"),
        ("url: 'https://a', hosts: [b], protocol: http", "https://a:2379"),
        ("proxy: 'http://c:1', url: 'https://a'", "http://c:1"),
    ],
)
def test_patronis_endpoints(tmp_path, section, expected):
    """Patroni takes the first of `proxy`, `url`, `hosts` and `host`. Without a proxy, it then uses the members' own URLs."""
    settings = read_patroni(tmp_path, f"etcd3: {{{section}}}")
    assert (urls(settings), settings.follows_members) == (expected, "proxy" not in section)


@pytest.mark.parametrize(
    "encode",
    [
        pytest.param(str.encode, id="plain"),
        pytest.param(lambda text: text.replace("\n", "\r\n").encode("utf-8-sig"), id="CRLF and BOM"),
    ],
)
def test_a_setting_has_its_file_and_line(tmp_path, encode):
    settings = read_patroni(
        tmp_path, encode("scope: a\n\netcd:\n  host: a\n  cert: both.pem\netcd3: {host: b}")
    )
    # `etcd:` is the section for the v2 API, and wins over `etcd3:`.
    assert (settings.api, str(settings.section)) == (Api.V2, "etcd:   (p.yml:3)")
    assert (settings.endpoints.place, settings.ca.place) == ("p.yml:4", "not set at p.yml:3")
    assert settings.key.value == "both.pem"  # without `key`, the certificate's file holds the key


@pytest.mark.parametrize(
    ("line", "variables", "checks"),
    [
        ("", {}, (True, True, "/ca")),
        ("verify: false", {}, (False, False, "")),
        ("verify_hostname: false", {}, (True, False, "/ca")),
        ("", {"PATRONI_ETCD3_VERIFY_HOSTNAME": "off"}, (True, False, "/ca")),
        ("verify: false", {"PATRONI_ETCD3_VERIFY": "on"}, (True, True, "/ca")),
    ],
)
def test_what_patroni_checks_of_a_certificate(tmp_path, line, variables, checks):
    settings = read_patroni(tmp_path, f"etcd3:\n  host: a\n  cacert: /ca\n  {line}", **variables)
    assert (settings.checks_ca, settings.checks_name, settings.ca.value) == checks


def test_the_files_of_a_directory_are_merged_by_name_and_variables_win(tmp_path):
    (tmp_path / "1.yml").write_text("etcd: {host: old}\netcd3: {host: a, cacert: one, cert: c}")
    (tmp_path / "2.yaml").write_text("etcd: null\netcd3: {cacert: two, cert: null}")
    (tmp_path / "3.yml.bak").write_text("etcd3: {cacert: three}")
    variables = {"PATRONI_ETCD3_HOSTS": "'b:1', c", "PATRONI_ETCD3_CA": "ignored"}
    (settings,) = patroni.read(files_of(tmp_path, str(tmp_path), environment=variables))
    assert (urls(settings), settings.endpoints.name) == ("http://b:1,http://c:2379", "PATRONI_ETCD3_HOSTS")
    assert (settings.ca.value, settings.ca.place) == ("two", f"{tmp_path}/2.yaml:2")
    assert settings.certificate.value == ""  # `cert: null` has removed it


def test_a_link_that_leads_nowhere_is_skipped_and_named_if_the_section_is_missing(tmp_path):
    (tmp_path / "1.yml").write_text("scope: a")
    (tmp_path / "2.yml").symlink_to("gone")
    with pytest.raises(BadSettings, match=r"cannot read .*/2\.yml: it does not exist"):
        patroni.read(files_of(tmp_path, str(tmp_path)))
    (tmp_path / "3.yml").write_text("etcd3: {host: a}")
    assert urls(*patroni.read(files_of(tmp_path, str(tmp_path)))) == "http://a:2379"


def test_without_a_file_patroni_reads_its_yaml_from_a_variable(tmp_path):
    (settings,) = patroni.read(files_of(tmp_path, environment={"PATRONI_CONFIGURATION": "etcd3: {host: a}"}))
    assert urls(settings) == "http://a:2379"


def test_that_variable_silences_all_others_unless_it_is_empty_or_there_is_a_file(tmp_path):
    others = {"PATRONI_ETCD3_HOST": "b", "PATRONI_ETCD3_PROTOCOL": "https"}

    def read(whole, *arguments, **more):
        variables = {"PATRONI_CONFIGURATION": whole, **others, **more}
        return urls(*patroni.read(files_of(tmp_path, *arguments, environment=variables)))

    (tmp_path / "p.yml").write_text("scope: a")
    assert read("etcd3: {host: a}") == read("etcd3: {host: a}", "missing.yml") == "http://a:2379"
    assert (
        read("") == read("# nothing") == read("{}") == read("etcd3: {host: a}", "p.yml") == "https://b:2379"
    )
    with pytest.raises(
        BadSettings, match="no section etcd3: in PATRONI_CONFIGURATION, and ignores PATRONI_ETCD3_"
    ):
        read("scope: a", PATRONI_KUBERNETES_NAMESPACE="default")
    with pytest.raises(BadSettings, match="cannot parse PATRONI_CONFIGURATION"):
        read("etcd3: [")


@pytest.mark.parametrize("scheme", ["http", "https"])
@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        ({"HTTPS_PROXY": "proxy:3128"}, "HTTPS_PROXY"),
        ({"HTTPS_PROXY": "", "https_proxy": "proxy:3128"}, "https_proxy"),
        ({"HTTP_PROXY": "proxy:3128"}, ""),
        ({"HTTPS_PROXY": "proxy:3128", "NO_PROXY": "a:2379"}, ""),
    ],
)
def test_the_api_server_takes_the_proxy_for_https_whatever_the_scheme(tmp_path, scheme, variables, expected):
    (settings,) = api_server.read(
        files_of(tmp_path, f"--etcd-servers={scheme}://a:2379", environment=variables)
    )
    assert settings.proxy_variable_for(*settings.urls) == expected


@pytest.mark.parametrize(
    "path",
    [
        "/etc/ssl/certs/ca-certificates.crt",
        "/etc/pki/tls/certs/ca-bundle.crt",
        "/etc/ssl/ca-bundle.pem",
        "/etc/pki/tls/cacert.pem",
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
        "/etc/ssl/cert.pem",
    ],
)
def test_without_a_ca_file_the_systems_cas_count_wherever_go_finds_them(tmp_path, path):
    (tmp_path / "bundle").write_bytes(Certificate("company").pem())
    view = FileView(mounts={path: str(tmp_path / "bundle")}, root=None)
    files = files_of(tmp_path, "--etcd-servers=https://a:2379", view=view)
    (trusted,) = read_tls_files(files, *api_server.read(files)).trusted
    assert "company" in trusted.subject


@pytest.fixture
def container(tmp_path):
    """The view of a process whose root is `tmp_path`."""
    if os.geteuid():
        pytest.skip("chroot needs root")
    words = (sys.executable, "-c", "import os, sys; os.chroot('.'); print(flush=True); sys.stdin.read()")
    with subprocess.Popen(words, cwd=tmp_path, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        child.stdout.readline()
        yield FileView("/home", root=f"/proc/{child.pid}/root", is_exact=False)


@runs("applications/files", "attach/read")
def test_links_in_a_container_lead_to_its_own_files_and_never_to_the_hosts(tmp_path, container):
    """Spilo's /home/postgres/postgres.yml is an absolute link into /run."""
    for folder in ("home", "run"):
        (tmp_path / folder).mkdir()
    (tmp_path / "run/real.yml").write_text("etcd3: {host: a}")
    links = {
        "absolute": "/run/real.yml",
        "relative": "../run/./real.yml",
        "folder": "/run/",
        "above": "../../../home/absolute",
        "of-host": "/etc/passwd",
        "loop": "/home/loop",
    }
    for name, target in links.items():
        (tmp_path / "home" / name).symlink_to(target)

    def read(path):
        return urls(*patroni.read(files_of(tmp_path, path, view=container)))

    for path in ("/home/absolute", "relative", "folder/real.yml", "folder", "above"):
        assert read(path) == "http://a:2379"
    for path in ("of-host", "loop"):
        with pytest.raises(BadSettings, match="it does not exist"):
            read(path)


def test_a_url_replaces_the_login_and_no_password_is_kept(tmp_path):
    login = f"username: pg, password: {PASSWORD}"
    by_keys = read_patroni(tmp_path, f"etcd3: {{host: a, {login}}}")
    replaced = read_patroni(tmp_path, f"etcd3: {{url: 'http://a', {login}}}")
    in_url = read_patroni(tmp_path, f"etcd3: {{url: 'http://pg:{PASSWORD}@a'}}")
    assert [(each.user.value, each.has_password) for each in (by_keys, replaced, in_url)] == [
        ("pg", True),
        ("", False),
        ("pg", True),
    ]
    assert PASSWORD not in repr((by_keys, in_url))


@pytest.mark.parametrize(
    ("text", "words"),
    [
        # YAML's own errors would quote the text.
        (f"a: 1\npassword: '{PASSWORD}' x", "p.yml:2"),
        (f"password: *{PASSWORD}", "cannot parse"),
        (f"password: !{PASSWORD} x", "cannot parse"),
        (f"password: !!int {PASSWORD}", "cannot parse"),
        (f"password: !!bool {PASSWORD}", "cannot parse"),
        (f"password: {PASSWORD}\xe4".encode("latin-1"), "cannot parse"),
        (PASSWORD, "cannot parse"),
        ("a: !!timestamp {=: x}", "cannot parse"),
        # Valid YAML, but no usable settings.
        (f"etcd3: {{url: 'https://pg:{PASSWORD}'}}", "no valid endpoint"),
        (f"etcd3: {{hosts: 'pg:{PASSWORD}@a:1'}}", "no valid endpoint"),
        ("etcd3: {hosts: 'https://a:1'}", "without a scheme"),
        ("etcd3: {host: a, protocol: tls}", "neither http nor https"),
        ("etcd3: [a]", "no endpoint"),
        ("bootstrap: {etcd3: {host: a}}", "no section etcd3:"),
    ],
)
def test_bad_settings_are_named_without_their_text(tmp_path, text, words):
    with pytest.raises(BadSettings) as raised:
        read_patroni(tmp_path, text)
    shown = f"{raised.value.fault} {traceback.format_exception(raised.value)}"
    assert words in shown
    assert PASSWORD not in shown


@pytest.mark.parametrize("text", ["consul: {host: a}", "etcd3: {srv: example.org}"])
def test_another_store_and_srv_records_are_not_judged(tmp_path, text):
    """`NotJudged` means that the settings may be right, but we cannot check them."""
    with pytest.raises(NotJudged):
        read_patroni(tmp_path, text)


def test_a_login_in_variables_counts_only_beside_another_variable_of_its_section(tmp_path):
    login = {"PATRONI_ETCD3_USERNAME": "pg", "PATRONI_ETCD3_PASSWORD": "x", "PATRONI_ETCD_USERNAME": "old"}
    assert not read_patroni(tmp_path, "etcd3: {host: a}", **login).has_password
    assert read_patroni(tmp_path, "etcd3: {host: a}", PATRONI_ETCD3_PORT="1", **login).has_password


def test_a_patroni_whose_variables_choose_kubernetes_is_not_judged(tmp_path):
    with pytest.raises(NotJudged, match="kubernetes"):
        read_patroni(tmp_path, "scope: a", PATRONI_KUBERNETES_NAMESPACE="default")


def test_a_key_that_was_pasted_for_its_path_is_not_shown(tmp_path):
    key = key_pem(new_key()).decode()
    (tmp_path / "c.pem").write_bytes(Certificate("client").pem())
    settings = read_patroni(
        tmp_path, json.dumps({"etcd3": {"host": "a", "cacert": "c.pem", "cert": "c.pem", "key": key}})
    )
    fault = read_tls_files(files_of(tmp_path), settings).fault
    assert (fault.problem, fault.evidence) == (
        "Patroni cannot read a text that is no path: it does not exist",
        (Clue("setting", "etcd3.key   (p.yml:1)"),),
    )


def test_a_missing_file_is_a_mistake_unless_patroni_was_never_set_up(tmp_path):
    """A unit that has failed was meant to run. One that is merely enabled may come from an unused package."""
    with pytest.raises(BadSettings, match="does not exist"):
        patroni.read(files_of(tmp_path, "p.yml", state=ProgramState.FAILED))
    with pytest.raises(NotJudged):
        patroni.read(files_of(tmp_path, "p.yml", state=ProgramState.ENABLED))


def test_an_empty_file_has_no_section(tmp_path):
    (tmp_path / "p.yml").touch()
    with pytest.raises(BadSettings, match="no section etcd3:"):
        patroni.read(files_of(tmp_path, "p.yml"))


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        # The first scheme counts for all.
        ("--etcd-servers https://a:1 --etcd_servers=http://b:2", ["https://a:1,https://b:2"]),
        ("--etcd-servers=a:1", ["http://a:1"]),
        ("--etcd-servers=a:1 --etcd-cafile=ca", ["https://a:1"]),
        (
            # An override is RESOURCE#SERVER;SERVER, and is read as a second set of settings.
            "--etcd-servers=a:1 --etcd-servers-overrides=/events#b:1;c:1",
            ["http://a:1", "http://b:1,http://c:1"],
        ),
    ],
)
def test_the_api_servers_endpoints(tmp_path, flags, expected):
    assert list(map(urls, api_server.read(files_of(tmp_path, *flags.split())))) == expected


@pytest.mark.parametrize(
    "flags",
    [
        pytest.param("", id="no servers"),
        pytest.param("--etcd-servers=https://a", id="no port"),
        pytest.param("--etcd-servers=a:1 --etcd-certfile=c", id="certificate without a key"),
    ],
)
def test_flags_that_make_the_api_server_exit_are_bad_settings(tmp_path, flags):
    with pytest.raises(BadSettings):
        api_server.read(files_of(tmp_path, *flags.split()))


class RecordingHost(LocalHost):
    """A host that collects all that its scripts print, with base64 decoded."""

    output = ""

    def run(self, command, *args, **options):
        result = super().run(command, *args, **options)
        self.output += "".join(decoded_words(result.text))
        return result


def decoded_words(output):
    """Yield each line decoded: it is base64 as a whole, or `key=BASE64`, or else plain text."""
    for line in output.splitlines():
        key, _, value = line.partition("=")
        decoded = untrusted.from_base64(line) or untrusted.from_base64(value) or key.encode()
        yield decoded.decode(errors="replace")


@runs("applications/files")
def test_a_key_is_compared_with_its_certificate_and_never_leaves_the_host(tmp_path):
    certificate = Certificate("client")
    key = key_pem(certificate.key)
    pem = certificate.pem()
    (tmp_path / "both.pem").write_bytes(key + pem)
    (tmp_path / "other.key").write_bytes(key_pem(new_key()))
    (tmp_path / "cut.key").write_bytes(key[:150])
    host = RecordingHost("db1")

    def fault(key_file, **program_fields):
        flags = (
            "--etcd-servers=a:1",
            "--etcd-cafile=both.pem",
            "--etcd-certfile=both.pem",
            f"--etcd-keyfile={key_file}",
        )
        files = files_of(tmp_path, *flags, host=host, **program_fields)
        tls_fault = read_tls_files(files, *api_server.read(files)).fault
        return tls_fault and tls_fault.problem

    assert fault("both.pem") is None
    assert "it is not the key of both.pem" in fault("other.key")
    assert "no private key" in fault("cut.key")
    assert "it does not exist" in fault("none")
    assert "it is a directory" in fault(".")
    assert "in no volume of its pod" in fault("both.pem", view=FileView(root=None))

    # The certificate has left the host, but the key has not. Line 1 of each is the first after `-----BEGIN`.
    assert pem.splitlines()[1].decode() in host.output
    assert key.splitlines()[1].decode() not in host.output
