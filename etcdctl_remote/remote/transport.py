"""paramiko's SSH transport with safety limits, on our own login or on the operator's ssh. It overrides private methods."""

import struct
import threading
import weakref
from collections.abc import Callable, Sequence
from typing import Any, ClassVar

import paramiko
from paramiko.common import MSG_CHANNEL_CLOSE
from paramiko.kex_curve25519 import KexCurve25519
from paramiko.packet import Packetizer

from ..values import untrusted
from .host_keys import known_kinds
from .ssh_config import Server
from .wire import EndlessGreeting, Timeouts

CURVE = "curve25519-sha256"
"""RFC 8731's name for what paramiko knows only as `curve25519-sha256@libssh.org`. Hardened servers may offer no other."""
KEX_FIRST = (CURVE, f"{CURVE}@libssh.org", "ecdh-sha2-nistp256")
CIPHERS_FIRST = ("aes256-gcm@openssh.com", "aes128-gcm@openssh.com")
"""Authenticated, and with AES-NI the cheapest in CPU of all that OpenSSH offers by default."""
WEAK = ("-cbc", "hmac-md5", "hmac-sha1")
MAX_PACKET_BYTES = 1 << 20
"""Bytes of one packet at most: OpenSSH takes and sends 256 KiB."""
MAX_GREETING_BYTES = 64 << 10
"""Bytes before the first packet at most: a server may say a few lines there (RFC 4253, 4.2)."""

NEGOTIATED_SETTINGS = {
    "KexAlgorithms": ("kex_algo_list", "preferred_kex"),
    "HostKeyAlgorithms": ("server_key_algo_list", "preferred_keys"),
    "Ciphers": ("server_encrypt_algo_list", "preferred_ciphers"),
    "MACs": ("server_mac_algo_list", "preferred_macs"),
}
"""By sshd's name for a setting: its key in the server's parsed offer, and paramiko's attribute with our algorithms."""


class NoCommonAlgorithm(paramiko.SSHException):
    """For one setting, the server offers no algorithm that we support."""

    def __init__(self, setting: str, theirs: Sequence[str], ours: Sequence[str]) -> None:
        super().__init__(f"no common {setting}")
        self.setting = setting
        self.theirs = theirs
        self.ours = ours


class ChannelMessage(paramiko.Message):
    """A message that knows its channel. The number in it is not enough: the server reuses that of a closed channel."""

    def __init__(self, data: paramiko.Message, channel: weakref.ref[paramiko.Channel]) -> None:
        super().__init__(data.asbytes())
        self._channel = channel

    def is_late(self) -> bool:
        """Whether its channel is closed. Then only the close itself may be sent."""
        channel = self._channel()
        is_closed = channel is None or channel.closed
        return is_closed and self.asbytes()[0] != MSG_CHANNEL_CLOSE


class ChannelSender:
    """Stands between one channel and its transport, and turns the channel's messages into `ChannelMessage`s."""

    def __init__(self, channel: paramiko.Channel) -> None:
        self._transport: Any = channel.transport
        self._channel = weakref.ref(channel)  # paramiko closes a channel when its last reference goes

    @classmethod
    def install(cls, channel: paramiko.Channel) -> paramiko.Channel:
        """Give the channel its sender, and return the channel."""
        channel.transport = cls(channel)  # type: ignore[assignment]
        return channel

    def _send_user_message(self, data: paramiko.Message) -> None:
        self._transport._send_user_message(ChannelMessage(data, self._channel))

    def __getattr__(self, name: str) -> Any:
        return getattr(self._transport, name)


class CloseSafeTransport(paramiko.Transport):
    """A transport that sends nothing more to a channel once it has closed it.

    paramiko builds its messages under a channel's lock, but sends them outside of it. So on a busy computer our EOF, for
    example, can go out after our answer to the host's close. OpenSSH then ends the whole connection:
    "ieof packet referred to nonexistent channel" (paramiko #1115 and #1705).
    """

    if KexCurve25519.is_available():  # teach paramiko the name `CURVE`
        _preferred_kex = (CURVE, *paramiko.Transport._preferred_kex)  # type: ignore[attr-defined]
        _kex_info: ClassVar = {**paramiko.Transport._kex_info, CURVE: KexCurve25519}  # type: ignore[attr-defined]

    def __init__(self, sock: Any, **options: Any) -> None:
        super().__init__(sock, **options)
        self._postponed: list[paramiko.Message] = []
        self._refusal = ""

    def open_channel(self, *arguments: Any, **options: Any) -> paramiko.Channel:
        return ChannelSender.install(super().open_channel(*arguments, **options))

    def accept_forwarded(self, handler: Callable[[paramiko.Channel, int], None]) -> None:
        """Give `handler` each connection that the host forwards to us, and the port on which it came in."""

        def accept(channel: paramiko.Channel, origin: tuple[str, int], server: tuple[str, int]) -> None:
            _, port = server
            handler(ChannelSender.install(channel), port)

        self._tcp_handler = accept

    def _parse_channel_open_failure(self, m: paramiko.Message) -> None:
        """Keep the server's reason for refusing a channel: paramiko only logs it."""
        refusal = paramiko.Message(m.get_remainder())
        refusal.get_bytes(8)  # the channel's number, and the code
        self._refusal = untrusted.line(refusal.get_binary().decode("utf-8", "replace"), 200)
        super()._parse_channel_open_failure(m)  # type: ignore[misc]

    def get_exception(self) -> Exception | None:
        """Take the last error. For a refused channel, it includes the server's reason, if it gave one."""
        error = super().get_exception()
        if isinstance(error, paramiko.ChannelException):
            return paramiko.ChannelException(error.code, self._refusal or error.text)
        return error

    def _send_user_message(self, data: paramiko.Message) -> None:
        """Postpone the reading thread's own answers, such as a close, while keys are renewed (after each 512 MiB).

        The transport is that thread. paramiko would let it wait for the new keys, which only it can read: a deadlock.
        """
        if threading.current_thread() is self and not self.clear_to_send.is_set():
            self._postponed.append(data)
        else:
            super()._send_user_message(data)  # type: ignore[misc]

    def _parse_newkeys(self, m: paramiko.Message) -> None:
        super()._parse_newkeys(m)  # type: ignore[misc]
        while self._postponed:
            super()._send_user_message(self._postponed.pop(0))  # type: ignore[misc]

    def _parse_kex_init(self, m: paramiko.Message) -> None:
        """Check the server's offer ourselves: paramiko's error does not say what was offered."""
        offer = self._really_parse_kex_init(paramiko.Message(m.asbytes()))  # type: ignore[attr-defined]
        for setting, (offer_key, our_attribute) in NEGOTIATED_SETTINGS.items():
            offered = offer[offer_key]
            supported = getattr(self, our_attribute)
            if not set(offered) & set(supported):
                raise NoCommonAlgorithm(setting, offered, supported)
        super()._parse_kex_init(m)  # type: ignore[misc]

    def _send_message(self, data: paramiko.Message) -> None:
        """Send one message, unless it is late. paramiko's lock keeps a close from coming between the check and the send."""
        if isinstance(data, ChannelMessage) and data.is_late():
            return
        super()._send_message(data)  # type: ignore[misc]


class BoundedPacketizer(Packetizer):
    """Reads from a server, with limits on the size of a packet and of the greeting."""

    _greeting_bytes = 0

    def read_all(self, n: int, check_rekey: bool = False) -> bytes:
        """Read `n` bytes, up to a limit: paramiko would trust a packet that claims to have 4 GiB."""
        if n > MAX_PACKET_BYTES:
            raise paramiko.SSHException(f"the server announced an oversized packet of {n} bytes")
        return super().read_all(n, check_rekey)

    def _read_timeout(self, timeout: float) -> bytes:
        """Read a piece of the greeting. A real greeting is short."""
        data: bytes = super()._read_timeout(timeout)  # type: ignore[misc]
        self._greeting_bytes += len(data)
        if self._greeting_bytes > MAX_GREETING_BYTES:
            raise EndlessGreeting
        return data


class PlainPacketizer(BoundedPacketizer):
    """Packets as ssh's shared connection carries them: no cipher, no padding, no MAC."""

    def __init__(self, sock: Any) -> None:
        super().__init__(sock)
        self._writing = threading.Lock()

    def send_message(self, data: paramiko.Message) -> None:
        """Send one packet whole."""
        payload = data.asbytes()
        with self._writing:
            self.write_all(struct.pack(">IB", len(payload) + 1, 0) + payload)

    def read_message(self) -> tuple[int, paramiko.Message]:
        """Read one packet, and return its type and body. Its layout is: length (4 bytes), padding (1), type (1), body."""
        (size,) = struct.unpack(">I", self.read_all(4))
        packet = self.read_all(size)
        message = paramiko.Message(packet[2:])
        message.seqno = 0  # paramiko expects the attribute
        return packet[1], message


class SharedTransport(CloseSafeTransport):
    """A transport on a connection that another program has logged in. It only handles channels."""

    def __init__(self, sock: Any) -> None:
        super().__init__(sock, packetizer_class=PlainPacketizer)
        self.initial_kex_done = True  # ssh has done the handshake, so paramiko must skip it
        self.active = True
        self.clear_to_send.set()
        self.start()

    def is_authenticated(self) -> bool:
        return self.active

    def run(self) -> None:
        """Hand each packet to the channel that it is for, until the connection ends."""
        try:
            while self.active:
                self._dispatch(*self.packetizer.read_message())
        except Exception as error:  # after any error reading stops, so every waiting thread must be told
            self.saved_exception = error
        self._wake_waiters()

    def _dispatch(self, kind: int, message: paramiko.Message) -> None:
        if kind in self._channel_handler_table:  # type: ignore[attr-defined]
            channel = self._channels.get(message.get_int())  # type: ignore[attr-defined]
            if channel is not None:
                self._channel_handler_table[kind](channel, message)  # type: ignore[attr-defined]
        elif kind in self._handler_table:  # type: ignore[attr-defined]
            self._handler_table[kind](message)  # type: ignore[attr-defined]

    def _wake_waiters(self) -> None:
        self.active = False
        self.packetizer.close()
        for channel in list(self._channels.values()):  # type: ignore[attr-defined]
            channel._unlink()
        for event in (self.completion_event, *self.channel_events.values()):
            if event is not None:
                event.set()


def transport(sock: Any, server: Server, patience: Timeouts, options: dict[str, Any]) -> paramiko.Transport:
    """Build a transport that prefers fast and safe algorithms, and the kinds of host key that we can verify."""
    ssh_transport = CloseSafeTransport(sock, packetizer_class=BoundedPacketizer, **options)
    ssh_transport.handshake_timeout = patience.connect
    algorithms = ssh_transport.get_security_options()
    algorithms.kex = rank_algorithms(algorithms.kex, KEX_FIRST)
    algorithms.ciphers = rank_algorithms(algorithms.ciphers, CIPHERS_FIRST)
    algorithms.digests = rank_algorithms(algorithms.digests, ())
    algorithms.key_types = rank_algorithms(algorithms.key_types, host_key_types(server))
    return ssh_transport


def rank_algorithms(offered: Any, first: tuple[str, ...]) -> tuple[str, ...]:
    """Return the algorithms without the weak ones, and with those of `first` in front."""
    strong = [name for name in offered if not any(weak in name for weak in WEAK)]
    preferred = [name for name in first if name in strong]
    rest = [name for name in strong if name not in first]
    return (*preferred, *rest)


def host_key_types(server: Server) -> tuple[str, ...]:
    """Signature algorithms for the kinds of key that known_hosts has for the server."""
    signed_by = {"ssh-rsa": ("rsa-sha2-512", "rsa-sha2-256")}
    return tuple(name for kind in known_kinds(server) for name in signed_by.get(kind, (kind,)))
