"""The processes that have an etcd database open, as `scripts/attach/find.sh` prints them. Pure."""

import posixpath
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from ....observed.host.answer import read_encoded_values
from ....scripts import sections
from ....values import untrusted
from . import config
from .found import FoundEtcd

OUR_VARIABLE = "ETCDCTL_REMOTE_DIGEST="  # only our own units set it
Facts = Mapping[str, str]  # what the script prints about one process or unit, such as `cwd` and `cgroup`


@dataclass(frozen=True)
class EtcdProcess:
    """A process that has an etcd database open."""

    pid: int
    facts: Facts = field(repr=False)

    def status(self, name: str) -> str:
        match = re.search(rf"^{name}:\s*([0-9]{{1,10}})", self.facts["status"], re.M)  # /proc/PID/status
        return match[1] if match else ""

    @property
    def data(self) -> str:
        """Its data directory, as the process sees it."""
        return untrusted.clean(self.facts.get("database", "").rpartition("/member/")[0])

    @property
    def program(self) -> str:
        """The first word of its command line. This is never the script that has started etcd."""
        return self.facts["words"].partition("\0")[0]

    @property
    def ours(self) -> bool:
        return OUR_VARIABLE in self.facts.get("environment", "")

    @property
    def flags(self) -> dict[str, str]:
        return self.read_flags(strict=False)

    def read_flags(self, *, strict: bool) -> dict[str, str]:
        """Read its flags and variables. k3s has none for etcd, and writes a config file into the data directory."""
        program, *words = self.facts["words"].removesuffix("\0").split("\0")
        if posixpath.basename(program).startswith(("k3s", "exe")):  # k3s may also run as /proc/self/exe
            words = [f"--config-file={self.data}/config"]
        return config.from_process(words, self.facts["environment"].split("\0"), strict=strict)

    def with_its_settings(self, declared: FoundEtcd) -> FoundEtcd:
        """Return `declared`, which was read from a unit or container, with the settings that this process really has."""
        cwd = untrusted.clean(self.facts["cwd"])
        return replace(declared, flags=self.flags, user=self.status("Uid"), cwd=cwd, pid=self.pid)


def etcd_processes(output: str) -> list[EtcdProcess]:
    """List the processes, whatever runs them."""
    return [
        EtcdProcess(int(name.split()[1]), read_encoded_values(lines))
        for name, lines in sections(output).items()
        if re.fullmatch("process [0-9]{1,9}", name)
    ]
