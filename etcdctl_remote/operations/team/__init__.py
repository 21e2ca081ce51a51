"""Keep the folders of several operators from undoing each other's work, by the record on the hosts."""
