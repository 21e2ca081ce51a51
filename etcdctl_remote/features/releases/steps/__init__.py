"""The steps that `releases` adds to plans."""
