"""Values that every layer handles: secrets, sizes, coded sentences and untrusted text."""
