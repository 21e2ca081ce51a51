"""A host as a flag or a list of jump hosts names it: `[USER@]HOST[:PORT]`. Before a port, an IPv6 address is in brackets."""

import re
from dataclasses import dataclass, replace

from . import value_checks
from .model import NodeSpec

_HOST_AND_PORT = re.compile(r"(?!\[?-)(?P<host>[^:\[\] ]+|\[[^\[\]]+\])(:(?P<port>[0-9]{1,5}))?")


@dataclass(frozen=True)
class SshTarget:
    """A host that SSH connects to. A user or port of None is taken from other settings."""

    host: str
    user: str | None = None
    port: int | None = None

    @classmethod
    def split(cls, text: str) -> SshTarget:
        """Read `[USER@]HOST[:PORT]` with any names, as OpenSSH does; ValueError says what is wrong with it."""
        login, at, endpoint = text.rpartition("@")
        user = login if at else None
        if value_checks.is_ip_address(endpoint):  # without brackets, the colons of IPv6 do not start a port
            return cls(endpoint, user)
        match = _HOST_AND_PORT.fullmatch(endpoint)
        if match is None:
            raise ValueError(
                f"{text!r} is not a host; expected [USER@]HOST[:PORT], such as ops@[fd00::1]:2222"
            )
        port = int(match["port"]) if match["port"] else None
        if port is not None and not 0 < port < 65536:
            raise ValueError(f"{text!r} has no valid port; expected 1 to 65535")
        return cls(match["host"].strip("[]"), user, port)

    @classmethod
    def parse(cls, text: str) -> SshTarget:
        """As `split`, but only with names that an inventory may hold."""
        target = cls.split(text)
        user = None if target.user is None else value_checks.check_login(target.user)
        return cls(value_checks.check_ssh_host(target.host), user, target.port)

    @classmethod
    def of(cls, node: NodeSpec) -> SshTarget:
        return cls(node.host, node.ssh.user, node.ssh.port)

    @property
    def endpoint(self) -> str:
        """`HOST[:PORT]`. It tells hosts apart, also if they are forwarded ports of one address."""
        if self.port is None:
            return self.host
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{host}:{self.port}"

    @property
    def hop(self) -> str:
        """The form for `ssh -J`, which needs the brackets of IPv6 also without a port."""
        return str(replace(self, host=f"[{self.host}]") if ":" in self.host and not self.port else self)

    @property
    def ssh_section(self) -> dict[str, str | int]:
        """The user and the port, as the `ssh` section of a node in an inventory."""
        return {key: value for key, value in (("user", self.user), ("port", self.port)) if value}

    def node_keys(self, address: str) -> dict[str, object]:
        """Return `host` and `ssh` for the inventory's node at this address, each only if SSH needs it."""
        keys = {"host": "" if self.host == address else self.host, "ssh": self.ssh_section}
        return {key: value for key, value in keys.items() if value}

    def __str__(self) -> str:
        return f"{self.user}@{self.endpoint}" if self.user else self.endpoint
