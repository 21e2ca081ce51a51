"""What a test can tell the run: a line for its summary, and that a skip is no gap."""

from collections.abc import Callable

SUMMARY_LINE = "summary"
"""The name of the report property that carries a line for the summary."""
RecordProperty = Callable[[str, object], None]
"""The fixture `record_property`."""
NOT_APPLICABLE = "does not apply"
"""Begins the reason of a skip that no installation could prevent. Any other skip fails `make proof`."""
