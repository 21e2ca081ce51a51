"""The forms that people type, and what the Tab key offers.

LOADED starts our own program, and CHECKOUT starts Invoke on this repository.
"""

import shutil

import pytest

from etcdctl_remote.tasks.command_line.rewriting import rewrite_words
from etcdctl_remote.tasks.completion import FILES, candidates
from tests.cluster.screen import screen
from tests.unit.program import CHECKOUT, LOADED, run

INVENTORY = 'cluster: prod\nversion: "3.6.18"\nnodes: {alpha: 10.0.0.11, beta: 10.0.0.12, gamma: 10.0.0.13}\n'


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("-i a.yaml backup list --check", "backup.list -i a.yaml --check"),
        ("--inventory=a.yaml -o json status", "status --inventory=a.yaml -o json"),
        ("overview a.yaml -o json b.yaml", "overview --file=a.yaml -o json --file=b.yaml"),
        ("-i a.yaml backup -y deploy", "-i a.yaml backup -y deploy"),  # two tasks: unchanged
        ("-i a.yaml -d backup list", "backup.list -i a.yaml -d"),
        ("-i a.yaml may --act restart", "may -i a.yaml --act restart"),
        ("may restart --node n1", "may --act restart --node n1"),
        ("-i a.yaml may stop --node n1", "may -i a.yaml --act stop --node n1"),
        ("may -o json move-leader --node n1", "may -o json --act move-leader --node n1"),
        ("may --node n1 restart --node n1", "may --node n1 restart --node n1"),
        ("certs backup", "certs backup"),  # could be two tasks, so it is not read as `certs.backup`
        ("health status", "health status"),
        ("-i a.yaml", "-i a.yaml"),
    ],
)
def test_typed_forms_are_rewritten_to_the_syntax_of_invoke(typed, meant):
    assert rewrite_words(typed.split()) == meant.split()


@pytest.mark.slow
@pytest.mark.parametrize("program", [LOADED, CHECKOUT])
def test_a_repeatable_flag_without_a_value_does_not_select_everything(program, tmp_path):
    process = run(
        "restore", "--from", "latest", "--prefix", "--confirm", "prod", folder=tmp_path, program=program
    )
    assert process.returncode != 0
    assert "--prefix needed value" in process.stderr


@pytest.mark.parametrize("program", [LOADED, CHECKOUT])
@pytest.mark.slow
def test_installed_program_and_invoke_accept_the_rewritten_forms(program, tmp_path):
    (tmp_path / "a.yaml").write_text(INVENTORY)
    process = run("-i", "a.yaml", "backup", "list", folder=tmp_path, program=program)
    assert (process.returncode, "there is no drilled backup" in process.stdout) == (0, True), process.stderr


@pytest.fixture
def folder(tmp_path, monkeypatch):
    (tmp_path / "inventory.yaml").write_text(INVENTORY)
    (tmp_path / "other.yaml").write_text(INVENTORY.replace("alpha", "delta"))
    (tmp_path / "backups").mkdir()
    # A backup, its manifest, and a name that is unsafe in a shell. Only the first may be offered.
    for name in ("prod-20260101T000000Z.db", "prod-20260101T000000Z.db.json", "$(reboot).db"):
        (tmp_path / "backups" / name).touch()
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.mark.parametrize(
    ("typed", "offered"),
    [
        ("resta", ["restart"]),
        ("status --w", ["--watch"]),
        ("status --deb", ["--debug"]),
        ("restart --node ", ["alpha", "beta", "gamma"]),
        ("restart -i other.yaml --node d", ["delta"]),
        ("restart -i missing.yaml --node ", []),
        ("restore --from ", ["latest", "prod-20260101T000000Z.db"]),
        ("restore --from ./", [FILES]),  # FILES tells the shell to offer file names
        ("upgrade --to ", ["3.7.5"]),
        ("status -i ", [FILES]),
        ("help trou", ["troubleshooting"]),
    ],
)
def test_completion_offers(folder, typed, offered):
    # After a trailing space, the last word is empty: the user has begun a new one.
    assert candidates(typed.split(" ")) == offered


@pytest.mark.parametrize(
    ("shell", "load"),
    [
        ("bash --norc --noprofile", "source <(etcdctl-remote completion bash)"),
        ("zsh -f", "autoload compinit; compinit -D -u; source <(etcdctl-remote completion zsh)"),
        ("fish -N", "etcdctl-remote completion fish | source"),
    ],
    ids=["bash", "zsh", "fish"],
)
@pytest.mark.slow
def test_the_tab_key_completes_nodes_and_files(folder, shell, load):
    if not all(map(shutil.which, ("tmux", shell.split()[0]))):
        pytest.skip("`scripts/setup test` installs tmux and the shells")
    with screen(folder, columns=200, shell=shell, HOME=str(folder)) as terminal:
        terminal.type(f"{load}; echo load''ed", "Enter")  # the quotes keep the typed line from matching
        terminal.wait_for("loaded")
        terminal.type("etcdctl-remote -i oth", "Tab")
        terminal.wait_for("-i other.yaml")
        terminal.type("restart --node d", "Tab")
        terminal.wait_for("--node delta")
