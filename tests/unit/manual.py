"""Read the tables of the manual, and name things as it does."""

import re
from collections.abc import Iterator

from pydantic import BaseModel

from etcdctl_remote.desired.inventory import schema


def inventory_keys(model: type[BaseModel], prefix: str = "") -> Iterator[str]:
    """Yield every key of the inventory as the manual writes it: `ssh.user`, `nodes.<name>.address`."""
    for name, field in model.model_fields.items():
        yield prefix + (field.alias or name)
        if prefix:  # only two levels of keys are listed
            continue
        inner = schema.Node if name == "nodes" else field.annotation
        if isinstance(inner, type) and issubclass(inner, BaseModel):
            yield from inventory_keys(inner, f"{name}.<name>." if name == "nodes" else f"{name}.")


def rows(text: str) -> set[str]:
    """Return the first cell of every table row that begins with code."""
    return set(re.findall(r"^\| `([^`]+)` \|", text, re.M))
