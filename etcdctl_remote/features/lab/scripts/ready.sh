#!/bin/sh
# Wait until sshd listens and systemd has booted, then print the host keys.

n=0
until ss -Hltn 'sport = :22' | grep -q . && test -s /etc/ssh/ssh_host_ed25519_key.pub; do
    n=$((n+1)); test $n -lt 200 || exit 1; sleep 0.1
done
for _ in $(seq 200); do
    state=$(systemctl is-system-running 2>/dev/null)
    case $state in running|degraded) cat /etc/ssh/ssh_host_*_key.pub; exit 0;; esac
    sleep 0.1
done
echo "systemd: $state" >&2; exit 1
