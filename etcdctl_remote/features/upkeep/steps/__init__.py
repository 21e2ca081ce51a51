"""The steps that `upkeep` adds to plans."""
