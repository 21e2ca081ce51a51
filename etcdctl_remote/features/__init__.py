"""The procedures behind the tasks: one folder a subject, one file a procedure."""
