"""Find why an application cannot use a healthy cluster: compare its settings with the members' demands. Only reads.

A reader turns the settings into `EtcdSettings`, and all rules read only that. We connect from the application's host
with our certificate, because its key must stay there. An application moves on if one endpoint fails, so it fails only
if all do. Our connections carry a server name (`etcd/api/stream.py`), by which we know our own rejections in etcd's
log.

Start with `check.py`.
"""
