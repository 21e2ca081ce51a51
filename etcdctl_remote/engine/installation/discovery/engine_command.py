"""Read the command with which a unit starts a container: `run`, `start` or `compose up`. Pure.

systemd shows a command without its quotes, so one value may have become several words. The image is therefore
recognised by its name, and not by its position.
"""

import posixpath
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise

_ENGINE = re.compile(r"(?:.*/)?(docker|podman)(?:-compose)?")
_OPTION_WITHOUT_VALUE = re.compile(
    r"-[aditPq]+|--(attach|detach|env-host|init|interactive|no-\w+|oom-kill-disable|privileged|publish-all|quiet"
    r"|read-only|read-only-tmpfs|replace|rm|rmi|sig-proxy|tty)"
)
ETCD = re.compile(r"etcd(?!ctl|utl)")  # in the name of an image


@dataclass(frozen=True)
class EngineCommand:
    """One call of Docker or Podman."""

    engine: str
    verb: str  # run, start or up
    options: tuple[str, ...]
    """For `run`, the words between it and the image. For `start` and `up`, the whole command."""
    image: str = ""
    arguments: tuple[str, ...] = ()

    def values(self, *names: str) -> Iterator[str]:
        """Yield the values of an option with any of these names, as in `-v X` or `--volume=X`. Skip values with `$`."""
        for word, following in pairwise((*self.options, "")):
            name, equals, attached = word.partition("=")
            value = attached if equals else following
            if name in names and "$" not in value:
                yield value

    def value(self, *names: str) -> str:
        return next(self.values(*names), "")

    def mounts(self) -> Iterator[tuple[str, str]]:
        """Yield each path in the container with its source, which is a path or the name of a volume."""
        for volume in self.values("-v", "--volume"):
            if ":" in volume:
                source, target, *_ = volume.split(":")
                yield posixpath.normpath(target), source
        for mount in self.values("--mount"):
            fields = dict(re.findall(r"([\w-]+)=([^,]*)", mount))
            source = fields.get("source") or fields.get("src", "")
            target = fields.get("target") or fields.get("destination") or fields.get("dst", "")
            if source and target:
                yield posixpath.normpath(target), source


def read_engine_command(words: Sequence[str]) -> EngineCommand | None:
    """Return None if the words start no container."""
    engine = ""
    for index, word in enumerate(words):
        if not engine and (match := _ENGINE.fullmatch(word)):
            engine = match[1]
        elif engine and word == "run":
            return _read_run(engine, tuple(words[index + 1 :]))
        elif engine and word in ("start", "up"):
            return EngineCommand(engine, word, tuple(words))
    return None


def _read_run(engine: str, words: tuple[str, ...]) -> EngineCommand:
    is_option_value = False
    for index, word in enumerate(words):
        if is_option_value:
            is_option_value = False
        elif word.startswith("-"):
            is_option_value = "=" not in word and not _OPTION_WITHOUT_VALUE.fullmatch(word)
        elif ETCD.search(word):
            return EngineCommand(engine, "run", words[:index], word, words[index + 1 :])
    return EngineCommand(engine, "run", words)  # no word looks like an etcd image
