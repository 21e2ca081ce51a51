"""Whether what `status` says fits the mistake that was made, and what the oracle has found."""

import re
from dataclasses import dataclass
from enum import StrEnum

from .mistake import word
from .setups import DATA
from .wrong_files import EXPIRED, NOT_YET_VALID
from .wrong_hosts import CLOSED

FIREWALL = r"firewall|iptables|\bnft\b|\bufw\b"
LARGE_DATABASE = r"large database|database is large"
DATA_LOSS = (
    r"`(?:replace-node|recover|restore)\b|\b(?:is|are) (?:damaged|corrupt)|lost (?:its|their) data"
    r"|data (?:is|was) (?:lost|gone|wiped)|has no data"
)
DATA_LOSS_CODES = ("data-lost", "corrupt", "data-differs")
EXPIRY = r"\bexpired\b"
# Matches the end of a text that denies what comes next, such as "is not a ".
_DENIAL = r"\b(?:no|not|never|nor|neither)\s+(?:(?:a|an|the|by|is|has|rule|of|run|certificate)\s+)*$"


class Kind(StrEnum):
    NAMED = "named"  # the advice names the mistake and its host
    HEALTHY = "rightly healthy"  # the mistake breaks nothing, and `status` says healthy
    NOT_NAMED = "not named"  # the cluster is broken, and the advice does not name the mistake
    CALLED_HEALTHY = "called healthy"  # the mistake is named, but broken members are called healthy
    SILENT_HEALTHY = "silent healthy"  # the cluster is broken, but called healthy without naming the mistake
    FALSE_ALARM = "false alarm"  # the cluster works, but is not called healthy
    WRONG_CAUSE = "wrong cause"  # the advice blames something that is not at fault
    WRONG_FIX = "wrong fix"  # the mistake is named, but a fix is about something else
    NO_ANSWER = "no answer"  # `attach` or `status` has failed


@dataclass(frozen=True)
class Verdict:
    kind: Kind
    reasons: tuple = ()

    @property
    def hit(self):
        return self.kind in (Kind.NAMED, Kind.HEALTHY)


@dataclass(frozen=True)
class Hosts:
    """The words for the hosts: their names in the lab and in the inventory, and their addresses."""

    changed_names: frozenset
    changed_addresses: frozenset
    unchanged: frozenset


def judge(case, hosts, truth, status):
    """`status` is the JSON of the task."""
    healthy = status["state"] == "healthy"
    lines = list(zip(status["advice"], status["advice_codes"], strict=True))
    wrong = tuple(why for line, code in lines for why in _wrong_causes(case, hosts, line, code))
    named = any(names_thing(case, line) and _mentions_any(line, hosts.changed_names) for line, _ in lines)
    if truth.broken and healthy and not named:
        return Verdict(Kind.SILENT_HEALTHY, wrong)
    if wrong:
        return Verdict(Kind.WRONG_CAUSE, wrong)
    if not truth.broken and healthy:
        return Verdict(Kind.HEALTHY)
    if not truth.broken:
        return Verdict(Kind.FALSE_ALARM, ("the mistake is named, but every member serves",) if named else ())
    if not named:
        return Verdict(Kind.NOT_NAMED)
    if astray := tuple(_wrong_fixes(case, status["findings"])):
        return Verdict(Kind.WRONG_FIX, astray)
    return Verdict(Kind.CALLED_HEALTHY if healthy and not truth.clients_only else Kind.NAMED)


def _wrong_fixes(case, findings):
    """Each finding must have no fix, or one that names the mistake. Its problem and its evidence do not count."""
    for finding in findings:
        if finding["fixes"] and not any(names_thing(case, fix) for fix in finding["fixes"]):
            yield f"this fix does not name it: {finding['fixes'][0]}"


def names_thing(case, line):
    return any(re.search(name, line) for name in case.mistake.names)


def blames(cause, text):
    """Whether a text speaks of a cause, other than to deny it, as in "this is not a firewall"."""
    mentions = re.finditer(cause, text, re.IGNORECASE)
    return any(not re.search(_DENIAL, text[: mention.start()], re.IGNORECASE) for mention in mentions)


def _wrong_causes(case, hosts, line, code):
    way = case.mistake.way
    if blames(FIREWALL, line) and way not in CLOSED:
        yield "a firewall, but no port was closed"
    if blames(LARGE_DATABASE, line):
        yield "a large database, but it is nearly empty"
    if (blames(DATA_LOSS, line) or code in DATA_LOSS_CODES) and not _may_speak_of_data(case, line):
        yield "lost or damaged data, or a task that replaces data, but the data is not at fault"
    # Go has the same message for a certificate that has expired and one that is not yet valid.
    if (blames(EXPIRY, line) or code == "certificate-expired") and way not in (EXPIRED, NOT_YET_VALID):
        yield "an expired certificate, but none is"
    changed = hosts.changed_names | hosts.changed_addresses
    if _mentions_any(line, hosts.unchanged) and not _mentions_any(line, changed):
        yield "only hosts that were not changed"


def _may_speak_of_data(case, line):
    """A first start may have stored the mistake in the data. A wrong data directory does look like lost data."""
    drops_member_list = "backslash" in case.mistake.way  # etcd gets none of the later flags, and starts alone
    if (case.mistake.stored or drops_member_list) and not case.later:
        return True
    return case.mistake.thing in ("data-dir", DATA) and names_thing(case, line)


def _mentions_any(line, words):
    return any(re.search(word(name), line) for name in words)
