"""The mistakes in etcd's settings. The kind of a setting's value decides which mistakes apply to it."""

from dataclasses import replace
from functools import partial
from urllib.parse import urlsplit

from .mistake import MILD, Mistake, setting_names, word
from .setups import LOOPBACK
from .styles import variable

SHARED_WAY = 0.25
"""The weight of a mistake that many settings share."""
OPPOSITES = {"new": "existing"}
HOSTS = {
    "loopback": lambda host: LOOPBACK,
    "an unused address": lambda host: host.unused,
    "the second address": lambda host: host.second,
    "an unknown name": lambda host: "etcd.invalid",
}


def mistakes(setup, other):
    for setting, value in setup.settings.items():
        # etcd stores these settings in its data at the first start.
        stored = setting == "name" or setting.startswith("initial-")
        candidates = [*_of_any_setting(setting, value), *_of_its_kind(setting, value, setup)]
        if other.settings[setting] != value:
            candidates.append(
                _setting_mistake(setting, "another member's", partial(_other_members_value, setting))
            )
        yield from (replace(mistake, stored=stored) for mistake in candidates)


def _setting_mistake(setting, way, wrong_value, weight=1.0, extra_names=()):
    """`wrong_value` takes the right value, the member's setup and another member's, and returns the wrong value."""

    def make(setup, other):
        return setup.with_settings({setting: wrong_value(setup.settings[setting], setup, other)})

    return Mistake(setting, way, make, (*setting_names(setting), *extra_names), weight)


def _set_to(setting, way, value, weight=1.0, extra_names=()):
    return _setting_mistake(setting, way, lambda *_: value, weight, extra_names)


def _other_members_value(setting, value, setup, other):
    return other.settings[setting]


def _of_any_setting(setting, value):
    typo = setting + setting[-1]  # the last letter twice
    names = setting_names(setting)

    def misspell(setup, other):
        return setup.with_settings({setting: None, typo: setup.settings[setting]})

    def repeat(setup, other):
        return replace(setup, variables={variable(setting): setup.settings[setting]})

    has_good_default = isinstance(value, int) or value in OPPOSITES
    yield _set_to(setting, "missing", None, weight=MILD if has_good_default else 1.0)
    yield Mistake(setting, "misspelled", misspell, (*names, *setting_names(typo)), weight=SHARED_WAY)
    yield Mistake(setting, "also a variable", repeat, names, weight=SHARED_WAY, styles=("flags",))


def _of_its_kind(setting, value, setup):
    if isinstance(value, bool):
        return [
            _set_to(setting, "the opposite", not value, weight=MILD),
            _set_to(setting, "a word", "enabled", weight=SHARED_WAY),
        ]
    if isinstance(value, int):
        return _of_number(setting, value)
    if "=" in value:
        return _of_member_list(setting)
    if "://" in value:
        return _of_urls(setting)
    if value.startswith("/"):
        return _of_path(setting, value, sorted(setup.files))
    return [_set_to(setting, "another word", OPPOSITES.get(value, "other"))]


def _of_number(setting, value):
    yield _set_to(setting, "too large", value * 1000, weight=SHARED_WAY)
    yield _set_to(setting, "too small", value // 10, weight=SHARED_WAY)
    yield _set_to(setting, "with a unit", f"{value}ms", weight=SHARED_WAY)


def _of_path(setting, path, files):
    """Advice may name such a mistake by the wrong path, or by the setting."""
    wrong = {"a path that does not exist": f"{path}.old"}
    if path in files:
        wrong["another file"] = files[files.index(path) - 1]
    else:
        wrong["an empty folder"] = f"{path}/data"
    for way, value in wrong.items():
        yield _set_to(setting, way, value, weight=0.5, extra_names=(word(value),))


def _of_urls(setting):
    def change(way, value, setup, other):
        urls = [_wrong_url(url, way, setup.host) for url in value.split(",")]
        return ",".join(dict.fromkeys(urls))

    for way in ("another scheme", "another port", *HOSTS):
        yield _setting_mistake(setting, way, partial(change, way), weight=2.0)


def _of_member_list(setting):
    """Each mistake changes the other member's entry in the list."""

    def change(way, value, setup, other):
        entries = dict(entry.split("=") for entry in value.split(","))
        if way == "nothing":  # the list has no entry for that member
            del entries[other.host.name]
        else:
            entries[other.host.name] = _wrong_url(entries[other.host.name], way, other.host)
        return ",".join(f"{name}={url}" for name, url in entries.items())

    for way in ("another scheme", "another port", *HOSTS, "nothing"):
        yield _setting_mistake(setting, f"{way} for one member", partial(change, way))


def _wrong_url(url, way, host):
    parts = urlsplit(url)
    if way == "another scheme":
        return f"http://{parts.netloc}"
    if way == "another port":
        return f"{parts.scheme}://{parts.hostname}:{parts.port + 10_000}"
    return url.replace(host.address, HOSTS[way](host))
