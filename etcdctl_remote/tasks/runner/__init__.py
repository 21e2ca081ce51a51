"""What all tasks share: flags, signals, the session, the question and the closing line."""
