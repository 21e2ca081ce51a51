"""The mistakes around etcd: its ports, its limits, its environment and the owner of its data."""

import re
from dataclasses import replace

from .mistake import MILD, Mistake, setting_names, word

CLOSED = {"dropped": "DROP", "rejected": "REJECT"}
LIMITS = {"LimitNOFILE": ("12", "1024"), "MemoryMax": ("4M", "1G"), "TasksMax": ("3", "512")}
"""A value that is too low, and one that is enough."""
# Each variable, with the weight of that mistake. HTTP_PROXY does not apply to a cluster with TLS.
PROXIES = {"HTTPS_PROXY": 1.0, "https_proxy": 0.5, "HTTP_PROXY": MILD}


def mistakes(setup, other):
    yield from _of_ports(setup)
    for limit, (low, enough) in LIMITS.items():
        yield Mistake(limit, "too low", _with(limits={limit: low}), (word(limit),))
        yield Mistake(limit, "enough", _with(limits={limit: enough}), (word(limit),), weight=MILD)
    for name, weight in PROXIES.items():
        yield Mistake(name, "a closed port", _with_proxy(name), (f"(?i){word(name)}",), weight)
    data = setup.settings["data-dir"]
    yield Mistake(
        data,
        "owned by root",
        _with(data_owner="root"),
        (rf"{data}\b", *setting_names("data-dir")),
        weight=0.5,
    )


def _of_ports(setup):
    listening = " ".join(value for setting, value in setup.settings.items() if setting.startswith("listen-"))
    for port in sorted(set(re.findall(r":(\d+)", listening))):
        for way, target in CLOSED.items():
            yield Mistake(f"port {port}", way, _with(closed={port: target}), (word(port),), weight=1.5)
        yield Mistake(f"port {port}", "taken", _with(taken=(port,)), (word(port),))


def _with(**fields):
    return lambda setup, other: replace(setup, **fields)


def _with_proxy(name):
    return lambda setup, other: replace(setup, variables={name: f"http://{setup.client.address}:3128"})
