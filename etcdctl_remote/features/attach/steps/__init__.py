"""The steps that `attach` adds to plans."""
