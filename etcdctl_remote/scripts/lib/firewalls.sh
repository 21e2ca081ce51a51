#!/bin/sh
# Print the name of each firewall service that filters packets.

# ufw's unit says nothing: it is active while ufw is off, and `ufw enable` does not start it. `ufw status` asks for this chain.
print_firewalls() {
  if grep -qs '^ENABLED=yes' /etc/ufw/ufw.conf && iptables -S ufw-user-input >/dev/null 2>&1; then
    echo ufw
  fi
  ! systemctl is-active -q firewalld 2>/dev/null || echo firewalld
}
