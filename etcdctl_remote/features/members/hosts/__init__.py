"""What a replacement does on hosts, for each kind of installation. `replace.py` uses it through `interface.py`."""
