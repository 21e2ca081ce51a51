#!/bin/sh
# After the lab's `customise.sh`: make the root file system fit for `tests/lab/virtual_machine.py`.
#
# The journal stays in memory, because its syncs would also save what a task has not synced. The kernel passes `ssh_key`
# from its command line to the first process.

rm -r /var/log/journal
echo n1 >/etc/hostname
echo '127.0.0.1 localhost n1' >/etc/hosts
mkdir -m 700 /var/lib/etcd
cat >/sbin/lab-init <<'INIT'
#!/bin/sh -e
export PATH=/usr/sbin:/usr/bin
mount -t proc proc /proc
mountpoint -q /dev || mount -t devtmpfs dev /dev
modprobe -a virtio_pci virtio_net
ip address add 10.0.2.15/24 dev eth0
ip link set eth0 up
mount -t ext4 -o commit=3600 /dev/nvme0n2 /var/lib/etcd
echo "ssh-ed25519 $ssh_key" >/home/ops/.ssh/authorized_keys
exec /sbin/init
INIT
chmod 755 /sbin/lab-init
