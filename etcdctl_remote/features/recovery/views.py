"""The result of `salvage`, which makes a snapshot from a damaged member's files. `proof` is that snapshot's test restore."""

import shlex
from pathlib import Path

from ...values import untrusted
from ..backups.salvage.salvage import Salvaged


def salvage_text(result: Salvaged, file: Path) -> str:
    name = shlex.quote(str(file))
    lines = [f"{file} has {result.amount}. {result.loss}"]
    if result.proof.alarms:
        lines.append(
            f"The data has an alarm ({result.proof.alarms[0]}). After the restore, etcd takes no writes until you run "
            "`alarms.resolve`, or disarm it with etcdctl."
        )
    lines.append(
        f"Next: keep the damaged files, and restore {name} as any snapshot, with `etcdutl snapshot restore` or your "
        f"platform's command. With an inventory, run `restore --from {name} --foreign`."
    )
    return "\n".join(lines)


def salvage_document(result: Salvaged, file: Path) -> dict[str, object]:
    return {
        "file": str(file),
        "outcome": result.outcome.value,
        "revision": result.proof.content.revision,
        "keys": result.proof.content.keys,
        "lossless": result.is_lossless,
        "loss": result.loss,
        "later_keys": [untrusted.key(key) for key in result.later_keys],
    }
