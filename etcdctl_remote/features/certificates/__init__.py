"""Create, list, issue, renew, revoke and back up certificates and CAs: `rotate-certs` and `certs.*`.

Start with `rotate.py`, then `replace_ca.py`. The store, and the rules for what is due (`reasons.py`), are in `pki/`.
"""
