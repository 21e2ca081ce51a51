"""The proof's stories: a few long lives, over a table that mixes etcd's versions, installations and options.

`tests/lives/README.md` explains their text. The version number chooses what a row leaves open: each step's folder and
number, and the hosts' system. A step with `:FOLDER:NUMBER` has once failed just so.
When `make lives` finds a fault, add its shortest life to the story that begins most like it.
"""

from dataclasses import replace

from etcdctl_remote import __version__
from etcdctl_remote.features.lab.image import UUTILS
from tests.lives.script import Event, Script

from .samples import one_of, shuffled

STORIES = {
    "oldest-etcd": """deployed,3.4.23,clients
        restore readdress undo:a:0 open-upgrade-3.5:b:8 finish stop-start renew-back move-leader
        quota full-database compact""",
    "replaced": """deployed,3.5.37,replaced
        restore undo killed-addition:a:5 finish open-upgrade-3.6:a:0 lost-half:a:0 finish
        remove-node reboot damaged-databases""",
    "auth": """deployed,3.6.18,auth,clients
        restore backup restore-keys passwords restore downgrade-3.5 undo lost-laptop auth-off""",
    "newest-etcd": """deployed,3.7.5,schedule
        replace-host:a:2 encrypt-ca add-node killed-removal finish
        paused-ca-replacement:a:6 revoke:b:6 finish:a:6 destroy-undo schedule killed-deploy prune diagnose""",
    "last-release": """released,3.5.37,auth,clients,schedule,encrypted,shared
        swap-and-upgrade-3.6:b:6 replace-host replace-ca:b:7 restore:a:2 lost-hosts""",
    "adopted": """kubespray,3.5.37,auth,schedule
        user-etcd add-node finish-adoption lost-majority killed-restore finish""",
    "adopted-without-tls": """percona,3.5.37,auth
        restore:a:0 replace-ca:a:0 lost-laptop:a:0 undo:a:0 tls-on add-guest revoke-guest""",
    "attached": """attached-kubespray,3.5.37
        killed-replacement:b:6 lost-disk:a:4 finish restore stopped-member
        killed-replacement:a:4 restart finish killed-undo finish""",
    "attached-alone": """attached-percona,3.5.37,alone,encrypted
        restore damaged-databases restore:b:0 backup started-empty""",
}


def script_of(name, version=__version__):
    """Return the story as this version runs it."""
    _, *words = STORIES[name].split()
    events = (_event(word, f"{name} {index}", version) for index, word in enumerate(words))
    birth = Script.parse(STORIES[name]).birth
    return Script(_on_its_system(name, birth, version), tuple(events))


def _event(word, purpose, version):
    if ":" in word:
        return Event.parse(word)
    return Event(word, one_of("ab", purpose, version), one_of(range(10), purpose, version))


def _on_its_system(name, birth, version):
    """Give each system with uutils to one of the deployed clusters. All other clusters mix the usual systems."""
    deployed = [each for each, text in STORIES.items() if text.startswith("deployed,")]
    systems = dict(zip(shuffled(deployed, "systems", version), UUTILS, strict=False))
    return replace(birth, options=(*birth.options, systems[name])) if name in systems else birth
