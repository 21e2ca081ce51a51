"""Reaching hosts: SSH, sudo, file transfer, tunnels, systemd and the lock."""
