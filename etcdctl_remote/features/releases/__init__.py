"""Change etcd's version, one member at a time: `upgrade`, `downgrade`, and the report `versions`.

Start with `upgrade.py`; `upgrade_path.py` has the versions that it must pass.
Release archives are fetched by `engine/releases/`.
"""
