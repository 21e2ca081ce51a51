"""Debian's Prometheus and node_exporter on this machine. Their packages are unpacked, not installed."""

import json
import subprocess
import urllib.parse
import urllib.request
from contextlib import contextmanager, suppress

import yaml

from tests.ports import free_port
from tests.waiting import PATIENCE, until

from . import downloads


def program(name, package="prometheus"):
    """Return the path of a program in a package."""

    def fetch(work):
        (file,) = downloads.apt_get("bookworm", work, "download", package).glob("*.deb")
        subprocess.run(["dpkg-deb", "-x", file, work / "tree"], check=True)
        return work / "tree/usr/bin"

    return downloads.cached_folder(f"{package}-bookworm", fetch) / name


def promtool(folder, *words):
    done = subprocess.run(
        [program("promtool"), *words], cwd=folder, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr


class Prometheus:
    def __init__(self, port):
        self._port = port

    def get(self, path, **query):
        url = f"http://127.0.0.1:{self._port}/api/v1/{path}?{urllib.parse.urlencode(query)}"
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
            url, timeout=PATIENCE
        ) as answer:
            return json.load(answer)["data"]

    def values(self, expression):
        with suppress(OSError):
            return [sample["value"][1] for sample in self.get("query", query=expression)["result"]]
        return []

    def alerts(self, state="firing"):
        """Return each alert's name and node, with its text."""
        return {
            (alert["labels"]["alertname"], alert["labels"].get("node")): alert["annotations"]["description"]
            for alert in self.get("alerts")["alerts"]
            if alert["state"] == state
        }


@contextmanager
def node_exporter(folder):
    """Serve the files `*.prom` of a folder, and yield the job that scrapes them."""
    address = f"127.0.0.1:{free_port()}"
    words = (
        program("prometheus-node-exporter", "prometheus-node-exporter"),
        "--collector.disable-defaults",
        "--collector.textfile",
        f"--collector.textfile.directory={folder}",
        f"--web.listen-address={address}",
    )
    with subprocess.Popen(words, stderr=subprocess.DEVNULL) as process:
        try:
            yield {"job_name": "node", "static_configs": [{"targets": [address]}]}
        finally:
            process.kill()


@contextmanager
def scraping(folder, *other_jobs):
    """Run Prometheus on the files that `monitoring` wrote. Only shorter intervals and `other_jobs` are added."""
    config = yaml.safe_load((folder / "prometheus.yml").read_text())
    config["scrape_configs"] += other_jobs
    (folder / "fast.yml").write_text(
        yaml.safe_dump({**config, "global": {"scrape_interval": "2s", "evaluation_interval": "2s"}})
    )
    port = free_port()
    words = (
        f"--config.file={folder}/fast.yml",
        f"--storage.tsdb.path={folder}/data",
        f"--web.listen-address=127.0.0.1:{port}",
    )
    with (
        (folder / "log").open("wb") as log,
        subprocess.Popen([program("prometheus"), *words], stderr=log) as process,
    ):
        try:
            server = Prometheus(port)
            until(lambda: server.values("up"), (folder / "log").read_text, pause=0.5)
            yield server
        finally:
            process.kill()
