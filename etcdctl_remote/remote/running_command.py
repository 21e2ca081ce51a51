"""One running command: its output so far, and where the output of our own script starts.

A login script or sudo may print first. So the remote shell prints a *mark* on both outputs just before it runs our script.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from ..errors import Failed
from .exchange import MAX_OUTPUT_BYTES, CapturedOutput, Channel, Endless, pump
from .host import Command
from .sudo import mark, prompt


@dataclass
class RunningCommand:
    host: str
    command: Command
    channel: Channel
    nonce: str  # the random word in this command's start mark and sudo prompt; see `sudo.mark`
    deadline: float
    output: CapturedOutput = field(default_factory=CapturedOutput)
    started: bool = False

    @property
    def ready(self) -> bool:
        """Whether the mark has arrived on both outputs. The first time it has, the marks and all before them are dropped."""
        if not self.started:
            outputs = (self.output.stdout, self.output.stderr)
            mark_positions = [output.find(mark(self.nonce)) for output in outputs]
            if -1 not in mark_positions:
                self.started = True
                for output, position in zip(outputs, mark_positions, strict=True):
                    del output[: position + len(mark(self.nonce))]
        return self.started

    @property
    def password_prompts(self) -> int:
        return self.output.stderr.count(prompt(self.nonce))

    @property
    def stderr(self) -> bytes:
        """The script's standard error or, if it did not start, the reason. Without sudo's prompt and lecture.

        sudo-rs puts the prompt into one of its own: `[sudo: PROMPT] Password: `.
        """
        if self.ready:
            return bytes(self.output.stderr)
        _, marked, after = bytes(self.output.stderr).partition(mark(self.nonce))
        if marked:  # only the mark on standard output is still on its way
            return after
        _, prompted, after = bytes(self.output.stderr).rpartition(prompt(self.nonce))
        if prompted and after.startswith(b"]"):  # drop the rest of sudo-rs's prompt
            _, _, after = after.partition(b"\n")
        return after

    @property
    def output_tail(self) -> str:
        """The end of standard error, or else of standard output, as text."""
        output = (
            self.stderr.strip() or bytes(self.output.stdout[-2000:]).replace(mark(self.nonce), b"").strip()
        )
        return output[-2000:].decode("utf-8", "replace")

    def until(self, condition: Callable[[], bool]) -> bool:
        """Read until the condition holds; False if the command ended first. Failed if its output is too long."""
        try:
            ended = pump(self.channel, self.output, condition, self.deadline)
            return not ended or condition()
        except Endless as endless:
            raise Failed(
                f"{self.host}: {self.command.about or 'a command'}: "
                f"stopped after more than {MAX_OUTPUT_BYTES >> 20} MiB of output",
                "no normal response is that long: check the host, it may be compromised",
            ) from endless

    def take_lines(self, ended: bool) -> Iterator[str]:
        """Take whole lines out of what has arrived. If the command has `ended`, also take an unfinished last line."""
        if not self.ready:
            return
        *lines, rest = bytes(self.output.stdout).split(b"\n")
        self.output.stdout[:] = b"" if ended else rest
        if ended and rest:
            lines.append(rest)
        for text in lines:
            yield text.decode("utf-8", "replace")

    def pass_output(self, out: Callable[[bytes], None], err: Callable[[bytes], None]) -> None:
        """Pass on what has arrived on both outputs so far."""
        stdout = bytes(self.output.stdout)
        stderr = self.stderr
        self.output.stdout.clear()
        self.output.stderr.clear()
        if stdout:
            out(stdout)
        if stderr:
            err(stderr)
