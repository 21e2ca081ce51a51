"""Compare an application's settings with what a member demands, once a connection has reached it. Pure."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime

from cryptography.x509.oid import NameOID

from ...observed.certificates.verification import (
    Bundle,
    anchors,
    has_namesake,
    outside_dates,
    usable_as,
    valid_for,
)
from ...observed.connectivity.tls_rules import name_cas, quote_subject
from ...pki.inspect import Leaf
from ...values import untrusted
from ...values.basis import Basis
from ...values.finding import Finding
from ...values.fix import by_hand, run, see, steps, when
from ...values.quantities import join_words
from .client_port import Api, ApiState
from .endpoints import ReachedMember
from .files import printable_path
from .needs import advise_gateway
from .settings import EtcdSettings, client_fault
from .tls_files import ClientTlsFiles


def server_faults(reached: ReachedMember, *, checks_name: bool = True) -> Iterator[Finding]:
    """Yield what a client rejects in the member's certificate, whichever CAs it trusts."""
    if not reached.chain:
        return
    leaf = reached.chain[0]
    node = reached.member.node
    now = reached.host.facts.now
    ours = reached.member.setup.from_inventory
    if dates := outside_dates(leaf, now):
        problem = (
            f"the certificate of {node} {dates} by this host's clock, which shows {now:%Y-%m-%d %H:%M} UTC"
        )
        fix = steps(
            run("rotate-certs") if ours else "renew it", "if that time is wrong, set the clock instead"
        )
        yield client_fault("certificate-expired", problem, fix)
    if checks_name and not valid_for(leaf, reached.url.host):
        names = untrusted.quotable(join_words(sorted(leaf.names)), 300)
        problem = f"the certificate of {node} lacks {reached.url.host}. It is valid for {names or 'no name'}"
        if_ours = by_hand(f"add it to `nodes.{node}.names`").also(run("deploy"))
        fix = by_hand("use one of these").or_else(if_ours if ours else "issue it again with that name")
        basis = Basis.CERTAIN if names else Basis.INFERRED  # an old Python accepts the common name
        yield client_fault("wrong-certificate", problem, fix, basis=basis)


@dataclass(frozen=True)
class ApplicationAccess(ReachedMember):
    """One application at one member."""

    settings: EtcdSettings
    tls: ClientTlsFiles
    users: Collection[str] | None
    """etcd's users; None if we may not list them."""

    def first_fault(self) -> Finding | None:
        """Return the first fault that the application would hit. A proven fault comes before an inferred one."""
        return min(self._faults(), key=lambda fault: not fault.basis.is_decisive, default=None)

    def _faults(self) -> Iterator[Finding]:
        if unloadable := self.tls.fault_at(self.url):
            yield unloadable
        elif self.url.has_tls:
            if self.settings.checks_ca:
                yield from self._trust_faults()
                yield from server_faults(self, checks_name=self.settings.checks_name)
            yield from self._certificate()
        yield from self._api()
        yield from self._login()

    def _trust_faults(self) -> Iterator[Finding]:
        chain = self.chain
        ca = self.settings.ca
        trusted = self.tls.trusted
        if not chain or (ca.value and not trusted):  # we saw no certificate, or cannot parse the CA's file
            return
        cas = anchors(chain, trusted)  # the trusted CAs that the member's certificate leads to
        name = self.settings.application
        date_faults = [outside_dates(anchor, self.host.facts.now) for anchor in cas]
        if cas and all(date_faults):
            source = f" in {printable_path(ca.value)}" if ca.value else ""
            problem = f"{name} trusts the CA {quote_subject(cas[0].subject)}{source}, which {date_faults[0]}"
            yield client_fault("certificate-expired", problem, "give it the renewed CA", ca)
        if cas and self.settings.needs_root_ca and all(cert.subject != cert.issuer for cert in trusted):
            problem = f"{printable_path(ca.value)} lacks the root CA, without which most versions of {name} reject etcd"
            fix = f"add {quote_subject(cas[0].issuer)} to that file"
            yield client_fault("wrong-certificate", problem, fix, ca, Basis.INFERRED)
        if cas:
            return
        ca_contents = (
            f"{printable_path(ca.value)} holds {name_cas(trusted)}"
            if ca.value
            else "It has only the system's CAs"
        )
        if has_namesake(chain, trusted):
            ca_contents += ", with another key"
        problem = f"{name} does not trust {quote_subject(chain[-1].issuer)}, the CA of etcd's certificate. {ca_contents}"
        basis = Basis.INFERRED if self.tls.has_more_cas else Basis.CERTAIN
        yield client_fault("wrong-certificate", problem, "name a file with that CA there", ca, basis)

    @property
    def _is_asked_for_certificate(self) -> bool:
        """Whether the member demands a client certificate. If we reached it only by http, its settings decide."""
        member = self.member
        if member.url and member.url.has_tls:
            return self.url.has_tls and bool(member.needs_certificate)
        return self.url.has_tls and bool(member.client_cas)

    def _certificate(self) -> Iterator[Finding]:
        setting = self.settings.certificate
        name = self.settings.application
        if not self._is_asked_for_certificate:
            return
        of_ca = f" of {name_cas(self.member.client_cas)}" if self.member.client_cas else ""
        fix = f"give it a valid client certificate{of_ca}"
        if not setting.value:
            yield client_fault(
                "wrong-certificate", f"{name} has no certificate, and etcd demands one", fix, setting
            )
        elif self.tls.chain and (reason := self._why_rejected(self.tls.chain)):
            problem = f"etcd rejects {name}'s certificate {printable_path(setting.value)}: it {reason}"
            yield client_fault("wrong-certificate", problem, fix, setting)

    def _why_rejected(self, chain: Bundle) -> str:
        leaf = chain[0]
        cas = self.member.client_cas
        allowed = self.member.setup.flags.get("client-cert-allowed-hostname", "").split(",")
        if cas and not anchors(chain, cas):
            has_other_key = (
                ", with another key than etcd's CA of that name" if has_namesake(chain, cas) else ""
            )
            return f"is signed by {quote_subject(chain[-1].issuer)}{has_other_key}"
        if not usable_as(leaf, "client"):
            return "lacks the usage clientAuth"
        if leaf.serial in self.member.revoked:
            return "is revoked"
        if any(allowed) and not any(valid_for(leaf, name) for name in allowed):
            return f"lacks the name that {self.member.setup.place('client-cert-allowed-hostname')} demands"
        return outside_dates(leaf, datetime.now(UTC))

    def _api(self) -> Iterator[Finding]:
        settings = self.settings
        port = self.port if self.port.apis else self.member.port
        answer = port.answer(settings.api)
        if answer.state not in (ApiState.OFF, ApiState.FAILS):
            return
        uses = f"{settings.application} uses etcd's {settings.api.label} API"
        if settings.api is Api.V2 and self._serves_no_v2:
            problem = f"{uses}, which {self.host.cluster} does not serve"
            rename = (
                "rename that section to etcd3:"
                if settings.section.name.endswith(":")  # a section in YAML, and not a variable
                else "write ETCD3 for ETCD"
            )
            yield client_fault("client-api", problem, rename, settings.section, Basis.SEEN)
            return
        fix = see("status")
        if settings.api is Api.GATEWAY:
            fix = advise_gateway(self.member)
        elif answer.state is ApiState.OFF:
            fix = by_hand(f"compare {self.member.setup.place('enable-v2')} with the other members")
        error = f": {answer.error}" if answer.error else ""
        problem = f"{uses}, which {answer.state}{error}"
        yield client_fault("client-api", problem, when(f"for {self.member.node}", fix), basis=Basis.SEEN)

    @property
    def _serves_no_v2(self) -> bool:
        """Whether v2 is off on all members. If not, we advise no move to v3: another Patroni may hold the lock in v2."""
        return all(member.port.answer(Api.V2).state is ApiState.OFF for member in self.host.members)

    def _login(self) -> Iterator[Finding]:
        """With auth, gRPC takes the user from a certificate's common name. The gateway refuses a certificate with one."""
        settings = self.settings
        if not self.member.needs_login or settings.api is Api.V2:
            return
        name = settings.application
        reads_name = self._is_asked_for_certificate and self.member.reads_common_names
        common_name = _common_name(self.tls.chain[0]) if reads_name and self.tls.chain else ""
        if settings.user is None:  # the application has no setting for a login
            name_is_unknown = reads_name and not self.tls.chain
            if not (common_name or name_is_unknown):
                problem = f"etcd's auth is on, and {name} can log in only by the common name of a certificate"
                fix = "give it a certificate that names a user, and give etcd https with client-cert-auth"
                yield client_fault("client-login", problem, fix, settings.certificate)
        elif common_name:  # Patroni, which uses the gateway
            problem = (
                f"etcd's auth is on, so its gateway refuses {name}'s certificate, which has a common name"
            )
            yield client_fault("client-login", problem, "give it one without a CN", settings.certificate)
        elif not (settings.user.value and settings.has_password):
            problem = f"etcd's auth is on, and {name} has no {'password' if settings.user.value else 'login'}"
            fix = "give it a username and a password. With url:, they must stand in the URL"
            yield client_fault("client-login", problem, fix, settings.user)
        user = settings.user.value if settings.user else common_name
        if user and self.users is not None and user not in self.users:
            whose = (
                "its username" if settings.user else f"its certificate's common name {quote_subject(user)}"
            )
            problem = f"etcd's auth is on, and denies {name}: {whose} is no user of etcd"
            fix = "correct that, or add the user with a role for its keys"
            yield client_fault("client-login", problem, fix, settings.user or settings.certificate)


def _common_name(leaf: Leaf) -> str:
    names = leaf.certificate.subject.get_attributes_for_oid(NameOID.COMMON_NAME)
    return str(names[-1].value) if names else ""
