"""This computer: its files, the program's threads, and how the program is installed."""
