"""How a test adds a line to the summary of the run."""

from collections.abc import Callable

SUMMARY_LINE = "summary"
"""The name of the report property that carries a line for the summary."""
RecordProperty = Callable[[str, object], None]
"""The fixture `record_property`."""
