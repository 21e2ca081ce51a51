"""How a test adds a line to the summary of the run."""

from __future__ import annotations

from collections.abc import Callable

SUMMARY_LINE = "summary"
"""The name under which a test's report carries a line for whoever reads the run."""
RecordProperty = Callable[[str, object], None]
"""The fixture `record_property`."""
