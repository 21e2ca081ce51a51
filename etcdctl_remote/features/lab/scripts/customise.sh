#!/bin/sh
# Prepare a node image, as root in its new root file system. The user ids are also in `image.py`; `admin` gets a
# password later. Each node makes its own host keys and machine id. It has no default route, because an `internal`
# network of engine 20.10 lets other machines in by IPv6. There is no RSA key: making one takes a busy machine as
# long as the rest of a boot. There are no generators: a container has no disks or consoles for them, and they
# take half of each reload.

set -eu
useradd -m -u 1000 -s /bin/bash ops
useradd -m -u 1001 -s /bin/bash -G sudo admin
printf 'ops ALL=(ALL:ALL) NOPASSWD: ALL\n' >/etc/sudoers.d/ops
chmod 0440 /etc/sudoers.d/ops
for home in /root /home/ops /home/admin; do
    mkdir -p $home/.ssh && chmod 0700 $home/.ssh && chown "$(stat -c %u:%g $home)" $home/.ssh
done
localedef -i de_DE -f UTF-8 de_DE.UTF-8
mkdir -p /var/log/journal
rm -f /etc/ssh/ssh_host_*_key* /etc/machine-id /var/lib/dbus/machine-id /etc/apt/apt.conf.d/99mmdebstrap
: >/etc/machine-id
cat >/etc/systemd/system/lab-host-keys.service <<'UNIT'
[Unit]
Description=Make this node's own SSH host keys at its first boot
Before=ssh.service
ConditionPathExists=!/etc/ssh/ssh_host_ed25519_key
[Service]
Type=oneshot
ExecStart=/usr/bin/ssh-keygen -q -t ecdsa -N '' -f /etc/ssh/ssh_host_ecdsa_key
ExecStart=/usr/bin/ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
[Install]
WantedBy=multi-user.target
UNIT
cat >/etc/systemd/system/lab-alone.service <<'UNIT'
[Unit]
Description=Answer nobody but this network: other machines may have a way to it through the engine's machine
Before=ssh.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/sbin/ip -4 route flush default
ExecStart=/bin/sh -c '[ ! -e /proc/net/if_inet6 ] || exec ip -6 route flush default'
[Install]
RequiredBy=ssh.service
UNIT
systemctl enable lab-host-keys.service lab-alone.service ssh.service
systemctl mask systemd-udevd.service systemd-udevd-kernel.socket systemd-udevd-control.socket \
    getty.target console-getty.service getty@.service \
    apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_all.timer fstrim.timer
mkdir -p /etc/systemd/system-generators
for generator in /usr/lib/systemd/system-generators/*; do
    ln -s /dev/null "/etc/systemd/system-generators/$(basename "$generator")"
done
