"""Change etcd's version, one member at a time: `upgrade`, `downgrade`, and the report `versions`.

Start with `upgrade.py`. Release archives are fetched by `engine/releases/`.
"""
