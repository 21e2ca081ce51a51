"""The result of each task, as text and as a document."""
