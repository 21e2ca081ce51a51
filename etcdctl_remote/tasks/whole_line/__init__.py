"""Judge a command line with several tasks as a whole, before the first one runs."""
