"""Shell commands that damage a stopped member as a power cut can, and the advice that follows."""

import re

from tests.cluster import drive
from tests.waiting import until

_DATABASE = "/var/lib/etcd/member/snap/db"
EMPTY_DATABASE = f": >{_DATABASE}"
OLD_DATABASE = f"cat /srv/old.db >{_DATABASE}"
NO_LOG = "rm /var/lib/etcd/member/wal/*"
# Of bbolt's two meta pages, the newer has the higher transaction ID at byte 64. Its root page's number is at byte 32.
ZEROED_ROOT = f"""number() {{ od -An -tu8 -N8 -j"$1" {_DATABASE} | tr -d ' '; }}
meta=0; [ "$(number 64)" -gt "$(number 4160)" ] || meta=4096
dd if=/dev/zero of={_DATABASE} bs=4096 seek="$(number $((meta + 32)))" count=1 conv=notrunc 2>/dev/null"""
CHANGED_LOG = """log=$(echo /var/lib/etcd/member/wal/*.wal)
at=$(head -c 1000000 "$log" | grep -abo of-the-test | sed -n '1s/:.*//p')
printf changed! | dd of="$log" bs=1 seek="$at" conv=notrunc 2>/dev/null"""


def advised_command(lab, damaged_file):
    """Wait until `status` names the file, and return the only change that it advises, with the answer to its question."""
    advice = []

    def names_the_file():
        advice[:] = drive.document(lab, "status")["advice"]
        return any(damaged_file in line and "do not repair or delete" in line for line in advice)

    until(names_the_file, lambda: advice, pause=1.0)
    commands = set(re.findall("`(.+?)`", " ".join(advice))) - {"logs"}
    assert commands == {"recover"}, advice
    return [commands.pop(), "--confirm", lab.name]
