#!/bin/sh
# Remember a fresh node, so that `reset.sh` can bring it back without a new container.

mkdir -p /.lab && chmod 0700 /.lab && cd / &&
tar -cpf /.lab/base.tar --one-file-system --exclude=etc/hosts --exclude=etc/hostname     --exclude=etc/resolv.conf etc home root usr/local 2>/dev/null
find /etc /home /root /usr/local /opt /var/lib /srv /mnt -xdev | LC_ALL=C sort >/.lab/base.list
