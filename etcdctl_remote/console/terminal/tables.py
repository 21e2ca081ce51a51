"""Aligned tables. On a terminal, no row is wider than the screen.

The last column wraps within itself. If that is not enough, optional columns are left out, and then the widest
columns move below their rows. A column of paths stays in place: a long path continues on the next lines.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property
from statistics import median_low

from .clean import one_line
from .lines import cell_width, wrap_line, wrap_path
from .output import Renderable
from .style import Paint

GAP = "  "
MIN_WRAP_WIDTH = 24  # cells, for the last column


@dataclass(frozen=True)
class Cell:
    text: str
    style: str = ""


@dataclass(frozen=True)
class Table:
    """Headings and rows; a heading that starts with `>` aligns its column to the right."""

    headings: tuple[str, ...]
    rows: tuple[tuple[Cell | str, ...], ...]
    before: tuple[Cell, ...] = ()  # the lines above the table
    after: tuple[Cell, ...] = ()  # the lines below it
    optional: tuple[str, ...] = ()
    """The headings of the columns that a narrow terminal leaves out, in that order."""
    paths: str | None = None
    """The heading of a column of paths, which have no spaces at which they could wrap."""
    followed_by: Renderable | None = None

    def text(self, paint: Paint, width: int | None = None) -> str:
        """Render; a column in which every cell is empty is left out."""
        lines = [paint(one_line(line.text), line.style) for line in self.before]
        if columns := list(self._columns()):
            if width and self.paths:
                columns = self._with_wrapped_paths(columns, width)
            beside, below = self._arrange(columns, width)
            lines += _lines(beside, below, paint, width)
        lines += [paint(_indented_line(line.text), line.style) for line in self.after]
        if self.followed_by:
            lines.append(self.followed_by.text(paint, width))
        return "\n".join(lines)

    def _columns(self) -> Iterator[_Column]:
        for number, heading in enumerate(self.headings):
            cells = tuple(_cell(row[number]) for row in self.rows)
            if any(cell.text for cell in cells):
                yield _Column(heading, (Cell(one_line(heading.removeprefix(">")), "bold"), *cells))

    def _with_wrapped_paths(self, columns: list[_Column], width: int) -> list[_Column]:
        """Leave out optional columns until the paths fit. Then split each path that still does not into several rows."""
        for heading in self.optional:
            if not _fits(columns, columns[-1].width, width):
                columns = [column for column in columns if column.heading != heading]
        paths = next((column for column in columns if column.heading == self.paths), None)
        if paths is None:
            return columns
        room = width - sum(column.width + len(GAP) for column in columns if column is not paths)
        cells: dict[_Column, list[Cell]] = {column: [] for column in columns}
        for row, path in enumerate(paths.cells):
            for number, part in enumerate(wrap_path(path.text, max(room, MIN_WRAP_WIDTH))):
                for column in columns:
                    other_cell = column.cells[row] if number == 0 else Cell("")  # only beside the first part
                    cells[column].append(Cell(part, path.style) if column is paths else other_cell)
        return [_Column(column.heading, tuple(cells[column])) for column in columns]

    def _arrange(self, columns: list[_Column], width: int | None) -> tuple[list[_Column], list[_Column]]:
        """Return the columns that stand side by side, and those that go below each row. The first column always stays."""
        for heading in self.optional:
            last = columns[-1]
            wanted_width = max(last.usual_width, min(last.width, MIN_WRAP_WIDTH))  # since `last` can wrap
            if not _fits(columns, wanted_width, width):
                columns = [column for column in columns if column.heading != heading]
        beside = list(columns)
        while len(beside) > 1 and not _fits(beside, beside[-1].usual_width, width):
            beside.remove(max(beside[1:], key=lambda column: column.width))
        return beside, [column for column in columns if column not in beside]


@dataclass(frozen=True, eq=False)
class _Column:
    heading: str
    cells: tuple[Cell, ...]
    """The heading's cell, then one for each row."""

    @cached_property
    def width(self) -> int:
        return max(cell_width(cell.text) for cell in self.cells)

    @property
    def usual_width(self) -> int:
        """The width that a typical cell needs when wrapped: the median, so that one long message does not decide."""
        heading_width, *cell_widths = (_wrapped_width(cell.text) for cell in self.cells)
        return self.width if self.aligns_right else max(heading_width, median_low(filter(None, cell_widths)))

    @property
    def aligns_right(self) -> bool:
        return self.heading.startswith(">")

    def pad_cell(self, cell: Cell, paint: Paint) -> str:
        blank = " " * (self.width - cell_width(cell.text))
        text = paint(cell.text, cell.style)
        return blank + text if self.aligns_right else text + blank


def _indented_line(text: str) -> str:
    """Fold into one line but keep the indentation, which matters for YAML."""
    return " " * (len(text) - len(text.lstrip(" "))) + one_line(text)


def _cell(cell: Cell | str) -> Cell:
    return Cell(one_line(cell)) if isinstance(cell, str) else Cell(one_line(cell.text), cell.style)


def _wrapped_width(text: str) -> int:
    return max(map(cell_width, wrap_line(text, MIN_WRAP_WIDTH, indent=0)))


def _last_column_offset(columns: list[_Column]) -> int:
    return sum(column.width + len(GAP) for column in columns[:-1])


def _fits(columns: list[_Column], last_width: int, width: int | None) -> bool:
    """Whether the columns fit if the last one gets `last_width` cells."""
    return width is None or _last_column_offset(columns) + last_width <= width


def _lines(beside: list[_Column], below: list[_Column], paint: Paint, width: int | None) -> Iterator[str]:
    yield from _row(beside, 0, paint, width)  # the headings
    for row in range(1, len(beside[0].cells)):
        yield from _row(beside, row, paint, width)
        yield from (_line_below(column, row, paint) for column in below if column.cells[row].text)


def _row(columns: list[_Column], row: int, paint: Paint, width: int | None) -> Iterator[str]:
    """Wrap the last cell within its column. If the column is too narrow for that, the cell goes below."""
    *leading, last = columns
    cell = last.cells[row]
    indent = _last_column_offset(columns)
    start = "".join(column.pad_cell(column.cells[row], paint) + GAP for column in leading)
    parts = wrap_line(cell.text, max(width - indent, MIN_WRAP_WIDTH), indent=0) if width else [cell.text]
    if width and leading and indent + max(map(cell_width, parts)) > width:
        yield from (start.rstrip(), _line_below(last, row, paint))
        return
    for part in parts:
        yield (start + last.pad_cell(Cell(part, cell.style), paint)).rstrip()
        start = " " * indent


def _line_below(column: _Column, row: int, paint: Paint) -> str:
    name = column.cells[0].text.lower()
    cell = column.cells[row]
    return GAP + paint(f"{name}: " if name else "", "dim") + paint(cell.text, cell.style)
