"""Follow a guide on lab nodes, in a terminal of 80 columns, and write a transcript."""

import json
import re
import shlex
import shutil
import sys
import time
from dataclasses import replace
from pathlib import Path

import yaml

from etcdctl_remote.features.lab.hosts import execute
from tests.lab.fixture_types import NEWEST
from tests.waiting import PATIENCE

from . import drive, guide_pages
from .guide_pages import Command, Snippet
from .terminal import PASSPHRASE

HOSTS = {"n1": "10.0.0.11", "n2": "10.0.0.12", "n3": "10.0.0.13"}
ANSWERS = {r"\[y/N\]:\Z": "y", r"(?i)passphrase.*:\Z": PASSPHRASE}


def page(name):
    return (drive.ROOT / "docs" / name).read_text("utf-8")


class Reader:
    """Runs a guide's commands. `home` is the reader's home directory, and `hosts` has each node's example address."""

    def __init__(self, lab, screen, home, hosts):
        self.lab = lab
        self.screen = screen
        self.home = home
        self.folder = home / "etcd"
        self.nodes = dict(zip(hosts, lab.nodes, strict=False))
        self.examples = {hosts[name]: node.address for name, node in self.nodes.items()}
        self.examples |= {"/srv/etcd": str(self.folder), "3.6.18": NEWEST}
        self.examples["/home/alice/.venv/bin"] = str(Path(sys.executable).parent)

    def deploy_first_cluster(self):
        init, edit, deploy, *_ = map(self._for_lab, guide_pages.steps(page("first-cluster.md")))
        self._must(init)
        self._add("", edit)
        self._must(deploy)

    def _must(self, command):
        output = self._run("", command.text)
        assert output.endswith("[exit 0]\n"), output

    def follow(self, name, transcript, before=lambda command: None):
        """Run every step of the page, even after a failure. Then assert that the page shows the real output."""
        text = page(name)
        assert "--allow" not in text, f"{name}: on a sound cluster, no command needs --allow"
        steps = [(step, self._for_lab(step)) for step in guide_pages.steps(text)]
        to_examples = {real: example for example, real in self.examples.items()}
        with transcript.open("w", buffering=1, encoding="utf-8") as file:
            for shown, step in steps:
                for place in step.places.split(","):
                    if isinstance(step, Snippet):
                        self._add(place, step)
                    else:
                        before(step)
                        output = _replace_words(self._run(place, step.text), to_examples)
                        file.write(str(Command(place, shown.text, output)))
        shutil.copytree(self.folder / "certs", self.lab.state / "certs", symlinks=True)  # for the leak search
        mismatches = list(guide_pages.mismatches(text, transcript.read_text("utf-8")))
        assert not mismatches, "\n".join([*mismatches, f"see {transcript}"])

    def _for_lab(self, step):
        """Replace the examples, and refuse a step that still names a machine outside the lab."""
        text = _replace_words(step.text, self.examples)
        named = re.findall(r"\d+\.\d+\.\d+\.\d+", text) + re.findall(r"(?:://|--node \w+=)([\w.-]+)", text)
        if isinstance(step, Snippet) and not step.places:
            for client in yaml.safe_load(text).get("clients", {}).values():
                named += client["hosts"].values()
        assert set(named) <= {"localhost", *(node.address for node in self.lab.nodes)}, text
        return replace(step, text=text)

    def _add(self, place, snippet):
        if place:
            script = 'mkdir -p "${1%/*}" && printf %s "$2" >>"$1"'
            execute(self.nodes[place], script, snippet.path, snippet.text)
        elif snippet.path == "inventory.yaml":
            self._edit_inventory(yaml.safe_load(snippet.text))
        else:
            with (self.folder / snippet.path).open("a", encoding="utf-8") as file:
                file.write(snippet.text)

    def _run(self, place, command):
        return self._type(self._at(place, command))

    def _at(self, place, command):
        """Return the line that runs a command here, as cron, on a host, or in a colleague's home."""
        if not place:
            return command
        if place == "cron":
            if command.startswith("export "):
                return f"echo {shlex.quote(command)} >>~/cron.env"
            return f"(cd && PATH=/usr/bin:/bin && . ./cron.env && sh -c {shlex.quote(command)} </dev/null 2>&1) | cat"
        if place in self.nodes:
            login = f"-F none -i {self.lab.key} -o UserKnownHostsFile={self.lab.known_hosts}"
            return f"ssh -qt {login} ops@{self.nodes[place].address} {shlex.quote(command)}"
        return f"cp inventory.yaml ~/{place}/ && cd ~/{place} && HOME=$PWD && {command}"

    def _edit_inventory(self, shown):
        """Write the sections that a page shows, in place of those that the file has. Keep the lab's login and release."""
        of_lab = yaml.safe_load(self.lab.inventory.read_text("utf-8"))
        sections = shown | {key: of_lab[key] for key in ("ssh", "release")}
        lines = {key: json.dumps(value, ensure_ascii=False) for key, value in sections.items()}
        drive.edit(replace(self.lab, state=self.folder), **lines)

    def _type(self, command):
        """Type a command, and return the final screen, with the exit code as its last line."""
        (self.home / "command").write_text(command, "utf-8")
        self.screen.run("")  # clears the screen
        self.screen.type('bash -o pipefail ~/command; echo "[exit $?]"', "Enter")
        answered = ""
        deadline = time.monotonic() + 4 * PATIENCE
        while not re.search(r"\[exit \d+\]\n\$\Z", shown := self.screen.text()):
            assert time.monotonic() < deadline, shown
            for question, answer in ANSWERS.items():
                if shown != answered and re.search(question, shown):
                    self.screen.type(answer, "Enter")
                    answered = shown
            time.sleep(0.3)
        return shown.partition('$?]"\n')[2].removesuffix("$")


def _replace_words(text, words):
    return re.sub(rf"({'|'.join(map(re.escape, words))})(?!\d)", lambda match: words[match[0]], text)
