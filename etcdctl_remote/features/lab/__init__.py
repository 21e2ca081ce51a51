"""Real nodes on one machine: containers with systemd and sshd.

Outside the package's layers: only the `lab.*` tasks and the tests use it, and only it imports docker.

Start with `nodes.py`.
"""
