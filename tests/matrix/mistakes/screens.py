"""What a person sees of `status` on a terminal of the usual size."""

import math
import re

from tests.cluster import terminal

WIDTH = 100
HEIGHT = 30


def screen(lab):
    done = terminal.run(lab, "status", env={"COLUMNS": str(WIDTH), "NO_COLOR": "1"})
    assert done.code == 0, done
    text = re.sub(r"\x1b\[[0-9;?]*[A-Za-z]|\r", "", done.out)  # without colours and cursor movements
    return text[text.index(f"{lab.name} ") :].rstrip()  # from the line that gives the cluster's state


def height(text):
    return sum(max(1, math.ceil(len(line) / WIDTH)) for line in text.splitlines())
