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
    """Wait until `status` names the file. It must advise no change but `recover`, which is returned with its consent."""
    advice = ""

    def is_diagnosed():
        nonlocal advice
        advice = " ".join(drive.document(lab, "status")["advice"])
        return damaged_file in advice and "`recover`" in advice

    until(is_diagnosed, lambda: advice, pause=1.0)
    assert set(re.findall("`(.+?)`", advice)) - {"logs"} == {"recover"}, advice
    return ["recover", "--confirm", lab.name]
