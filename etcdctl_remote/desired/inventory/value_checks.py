"""Checks of names, addresses and paths: one function each, raising ValueError.

Every message says what is wrong and what was expected. Names and paths end up in shell arguments,
certificate subjects, file names and a systemd unit, so only simple characters are allowed.
"""

import ipaddress
import posixpath
import re

from ...values.quantities import read_duration
from ..layout import Layout

NAME = re.compile(r"[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?")
LABEL = r"[A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?"
HOST_NAME = re.compile(rf"{LABEL}(\.{LABEL})*\.?")
SSH_HOST = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._-]{0,252}")
INTERFACE = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._@-]{0,14}")
USER = re.compile(r"[a-z_][a-z0-9_-]{0,31}")
LOGIN = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._@\\-]{0,63}")
REMOTE_PATH = re.compile(r"(/[A-Za-z0-9_+@.-]+)+")
_URL_WITH_LOGIN = re.compile(r"https?://([^\s/?#@]+@)?([\w.-]+|\[[0-9A-Fa-f:.]+\])(:\d{1,5})?(/[^\s?#]*)?")
SHA256 = re.compile(r"[0-9A-Fa-f]{64}")
SOURCE = re.compile(r"ask|env:[A-Za-z_][A-Za-z0-9_]*|fd:[0-9]{1,4}")
RECIPIENT = re.compile(r"age1[a-z0-9]{20,}|ssh-(ed25519|rsa) [A-Za-z0-9+/]+={0,2}( [^\n]*)?")
_SYSTEM = (
    "/bin /boot /etc /home /lib /lib32 /lib64 /libx32 /lost+found /media /mnt /opt /root /sbin /srv /tmp "
    "/usr /var "
    "/etc/apt /etc/cron.d /etc/default /etc/init.d /etc/netplan /etc/network /etc/NetworkManager /etc/opt /etc/pam.d "
    "/etc/pki /etc/pki/tls /etc/profile.d /etc/security /etc/selinux /etc/skel /etc/ssh /etc/ssl /etc/ssl/certs "
    "/etc/ssl/private /etc/sudoers.d /etc/sysconfig /etc/sysctl.d /etc/systemd /etc/systemd/system /etc/tmpfiles.d "
    "/etc/udev /etc/yum.repos.d "
    "/usr/bin /usr/games /usr/include /usr/lib /usr/lib32 /usr/lib64 /usr/libexec /usr/libx32 /usr/local "
    "/usr/local/bin /usr/local/etc /usr/local/games /usr/local/include /usr/local/lib /usr/local/lib64 "
    "/usr/local/libexec /usr/local/man /usr/local/sbin /usr/local/share /usr/local/src /usr/sbin /usr/share /usr/src "
    "/var/backups /var/cache /var/crash /var/lib /var/local /var/log /var/mail /var/opt /var/spool /var/spool/cron "
    "/var/tmp"
)
SYSTEM = frozenset((*_SYSTEM.split(), Layout.RELEASES))
"""Directories whose owner and mode must not change: the system's, and the one with our binaries."""
VOLATILE = re.compile(r"/(dev|proc|run|sys|var/lock|var/run)(/|$)")
"""Directories that the kernel provides or that a reboot empties."""


OWN_ADDRESS = "address"
"""Stands for each node's own address under `listen`."""
EVERYWHERE = ("0.0.0.0", "[::]")  # noqa: S104 (recognised, not bound)
LISTENER = re.compile(  # [http://]HOST[:PORT]
    rf"(https?://)?(?P<host>{OWN_ADDRESS}|localhost|[0-9.]{{7,15}}|\[[0-9a-f:.]{{2,45}}\])(:(?P<port>[0-9]{{1,5}}))?"
)
EXAMPLE_NODES = {"n1": "192.0.2.101", "n2": "192.0.2.102", "n3": "192.0.2.103"}
"""The nodes of an unedited inventory. The rest of this range for documentation is allowed: labs and tunnels use it."""


def check_listener(text: str) -> str:
    """Check an entry of `listen`."""
    match = LISTENER.fullmatch(text)
    host = match["host"] if match else ""
    valid_host = host in (OWN_ADDRESS, "localhost") or is_ip_address(host.strip("[]"))
    if not (match and valid_host and 0 < int(match["port"] or 1) < 65536):  # the port is optional
        raise ValueError(
            f"{text!r} is not something to listen on; expected [http://]HOST[:PORT], where HOST is `{OWN_ADDRESS}`, "
            "`localhost` or an IP address (IPv6 in brackets)"
        )
    return text


def _require_match(pattern: re.Pattern[str], text: str, expected: str) -> str:
    if not pattern.fullmatch(text):
        raise ValueError(f"{text!r} is not {expected}")
    return text


def parse_number(value: object, unit: str = "") -> object:
    """Convert `"5"` to 5, and `2m` to 120 if the `unit` is seconds. Leave other values as they are."""
    if not isinstance(value, str):
        return value
    if re.fullmatch(r"-?[0-9]{1,19}(\.[0-9]+)?", value.strip()):
        return float(value) if "." in value else int(value)
    count = read_duration(value, unit) if unit else None
    return value if count is None else count


def check_name(text: str) -> str:
    """Check a cluster or member name."""
    return _require_match(NAME, text, "a valid name; expected 1 to 63 letters, digits, `.`, `_` or `-`")


def check_client_name(text: str) -> str:
    """Check the name of a client. It becomes an etcd user, so it must not be `root` or a name that this program uses."""
    our_prefixes = ("etcdctl-", "etcd-server-", "etcd-peer-")
    if check_name(text).lower() in ("root", "ca") or text.startswith(our_prefixes):
        raise ValueError(f"the name {text} is reserved; choose another name for the client")
    return text


def check_line(text: str) -> str:
    """Check a key prefix or a command."""
    if not text.isprintable():
        raise ValueError(f"{text!r} has a control character; expected one line of text")
    return text


def check_address(text: str) -> str:
    """Check and normalise an address that etcd can bind."""
    try:
        ip = ipaddress.ip_address(text)
    except ValueError:
        hint = "" if is_host_name(text) else ", without port or prefix"
        raise ValueError(f"{text!r} is not an IP address; expected IPv4 or IPv6{hint}") from None
    first_octet = int(ip) >> 24 if ip.version == 4 else 1  # 1 lets IPv6 pass the test below
    special = ip.is_unspecified or ip.is_multicast or getattr(ip, "scope_id", None)
    if special or not 0 < first_octet < 224:  # no host has 0.x.x.x, or an address from 224.0.0.0 up
        raise ValueError(f"{text} is not the address of a single host; expected a unicast address")
    if ip.is_link_local:
        raise ValueError(
            f"{text} is link-local, so other hosts cannot connect to it; expected a routable address"
        )
    return str(ip)


def why_no_loopback(text: str) -> str:
    """Say why a cluster of several members cannot use a loopback address."""
    return f"{text} is a loopback address, so other members cannot connect to it; expected a routable address"


def check_ssh_host(text: str) -> str:
    """Check the host that SSH connects to: an address, a host name, or an OpenSSH alias."""
    if is_ip_address(text):
        return str(ipaddress.ip_address(text))
    if "@" in text:
        raise ValueError(f"{text!r} includes a user; write only the host, and put the user under `ssh.user`")
    expected = "a host; expected an address, a host name or an OpenSSH alias (a port goes under `ssh.port`)"
    return _require_match(SSH_HOST, text, expected)


def check_advertised(text: str) -> str:
    """Check the address or host name that other members connect to."""
    if _looks_numeric(text):
        return check_address(text)
    return check_host_name(text)


def check_alt_name(text: str) -> str:
    """Check a subject alternative name: an address or a DNS name, `*.` allowed in front."""
    if _looks_numeric(text):
        return str(ipaddress.ip_address(text)) if is_loopback(text) else check_address(text)
    check_host_name(text.removeprefix("*."))
    return text


def check_host_name(text: str) -> str:
    if not HOST_NAME.fullmatch(text) or len(text) > 253:
        raise ValueError(f"{text!r} is not a host name; expected an IP address or a DNS name, without port")
    return text


def check_interface(text: str) -> str:
    return _require_match(INTERFACE, text, "an interface; expected a name such as eth0 or wg0")


def check_user(text: str) -> str:
    return _require_match(USER, text, "a system user; expected lower-case letters, digits, `_`, `-`")


def check_login(text: str) -> str:
    if ":" in text:
        raise ValueError("this must not contain a password; expected only the login name")
    return _require_match(LOGIN, text, "a login name; expected letters, digits, `.`, `_`, `-`, `@`")


def check_remote_path(text: str) -> str:
    """Check an absolute path on a node and take off trailing slashes."""
    path = text.rstrip("/")
    if not REMOTE_PATH.fullmatch(path) or {".", ".."} & set(path.split("/")):
        raise ValueError(
            f"{text!r} is not a valid path; expected an absolute path without spaces or special characters"
        )
    if VOLATILE.match(path):
        raise ValueError(f"{path} does not survive a reboot; expected a directory on a disk")
    return path


def check_own_path(text: str) -> str:
    """Check a directory whose owner and mode we set. It must not be a system directory."""
    path = check_remote_path(text)
    if path in SYSTEM:
        raise ValueError(f"{path} is a system directory; expected a subdirectory that only etcd uses")
    return path


def check_log_file(text: str) -> str:
    """Check a file that etcd logs to. It must be in a directory that only etcd writes to."""
    directory, name = posixpath.split(text)
    if not directory or not name:
        raise ValueError(
            f"{text!r} is not a log stream or a file; expected a path such as /var/log/etcd/etcd.log"
        )
    path = check_remote_path(text)
    check_own_path(directory)
    return path


def check_sha256(text: str) -> str:
    if not SHA256.fullmatch(text):
        raise ValueError(f"{text!r} is not a SHA-256 checksum; expected 64 hexadecimal digits")
    return text.lower()


def check_release_url(text: str) -> str:
    """Check the URL of a mirror. A URL with a login is not shown in the error."""
    if "@" in text and not _URL_WITH_LOGIN.fullmatch(text):
        raise ValueError(
            "cannot parse the login in this URL; expected https://user:password@host/path. In the "
            "password, write %40 for @, %2F for /, %23 for #, %3F for ?, %25 for % and %20 for a space"
        )
    if not re.fullmatch(r"https?://[^\s/?#]+[^\s?#]*", text):
        raise ValueError(f"{text!r} is not a URL; expected https://host/path")
    if text.rstrip("/").endswith(".tar.gz"):
        raise ValueError(
            "this is the URL of one archive; expected the URL of the folder with all versions, the part before v3.6.18/"
        )
    return text.rstrip("/")


def check_archive(text: str) -> str:
    """Check a local archive pattern: only {version} and {arch} are filled in."""
    if "://" in text:
        raise ValueError("a URL goes under `release.url`; expected a file on this computer")
    rest = text.replace("{version}", "").replace("{arch}", "")
    if not text or "{" in rest or "}" in rest or "\0" in rest:
        raise ValueError(
            f"{text!r} is not a valid file pattern; expected only {{version}} and {{arch}} in braces"
        )
    return text


def check_local_path(text: str) -> str:
    if not text or any(ord(char) < 32 for char in text):
        raise ValueError(f"{text!r} is not a path; expected a file on this computer")
    return text


def check_passphrase_source(text: str) -> str:
    """Check where a passphrase comes from. The value is not shown in the error: it may be the passphrase itself."""
    if not SOURCE.fullmatch(text):
        raise ValueError(
            "this key says where to read the passphrase from; expected ask, env:NAME or fd:NUMBER"
        )
    return text


def check_recipient(text: str) -> str:
    """Check the format of an age recipient. It is fully validated only when something is encrypted for it."""
    if text.startswith("AGE-SECRET-KEY-"):
        raise ValueError("this is a secret age identity; expected its public key, age1…")
    return _require_match(RECIPIENT, text, "a recipient; expected age1… or an SSH public key (ed25519, rsa)")


def is_host_name(text: str) -> bool:
    """Whether this is a DNS name, and not an address or a mistyped one."""
    return bool(HOST_NAME.fullmatch(text)) and not _looks_numeric(text)


def is_loopback(text: str) -> bool:
    return is_ip_address(text) and ipaddress.ip_address(text).is_loopback


def is_local(host: str) -> bool:
    """Whether only the host itself reaches a listener with this name or address."""
    return host == "localhost" or is_loopback(host)


def is_ip_address(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


def _looks_numeric(text: str) -> bool:
    """Whether the text may be a mistyped or valid IP address: it starts like IPv6, or has only digits and dots."""
    return re.fullmatch(r"[0-9A-Fa-f]*:.*|[0-9.]+", text) is not None
