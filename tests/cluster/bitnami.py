"""An image with the layout of Bitnami's, and a start script of our own that erases data as theirs does."""

from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.model import each

from . import containers

DATA = "/var/lib/docker/volumes/keys/_data/data"
_ENTRYPOINT = "/opt/bitnami/scripts/etcd/entrypoint.sh"
_SCRIPT = """#!/bin/sh
export ETCD_DATA_DIR=/bitnami/etcd/data
if [ -d $ETCD_DATA_DIR/member ]; then
  : >/tmp/trial
  /etcd >/tmp/trial 2>&1 &
  trial=$!
  until grep -qE 'established TCP streaming|"level":"fatal"' /tmp/trial; do sleep 0.2; done
  kill -9 $trial
  wait
  if grep '"level":"fatal"' /tmp/trial; then
    rm -rf $ETCD_DATA_DIR
    sleep 2
  fi
fi
exec /etcd
"""
_BUILD = f"""set -e; cd /root/image
chmod 755 .{_ENTRYPOINT}
docker cp "$(docker create --name plain {containers.IMAGE} /etcd)":/etcd .
docker rm plain
programs="/bin/sh /bin/grep /bin/rm /bin/sleep"
cp -L --parents $programs $(ldd $programs | grep -oE '/lib[^ ]+' | sort -u) .
install -d -m 1777 tmp
install -d -m 775 bitnami/etcd bitnami/etcd/data
tar -c . | docker import -c 'USER 1001' -c 'ENTRYPOINT ["{_ENTRYPOINT}"]' - localhost/mirrored-etcd:{containers.VERSION}"""
_RUN = f"""docker run -d --name etcd --network host -v keys:/bitnami/etcd -e ETCD_NAME="$1" \\
  -e ETCD_INITIAL_ADVERTISE_PEER_URLS="http://$2:2380" -e ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380 \\
  -e ETCD_ADVERTISE_CLIENT_URLS="http://$2:2379" -e ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379 \\
  -e ETCD_INITIAL_CLUSTER="$3" localhost/mirrored-etcd:{containers.VERSION}"""
HOLD_PORT_UNTIL_ERASED = f"""systemd-run --unit holder --socket-property=ListenStream=2380 sleep infinity
systemd-run sh -c 'while [ -d {DATA}/member ]; do sleep 0.1; done; systemctl stop holder.socket holder.service'"""


def start(lab):
    members = ",".join(f"{node.name}=http://{node.address}:2380" for node in lab.nodes)

    def start_on(node):
        execute(node, f"mkdir -p $(dirname /root/image{_ENTRYPOINT})")
        write(node, f"/root/image{_ENTRYPOINT}", _SCRIPT.encode())
        execute(node, _BUILD)
        execute(node, _RUN, node.name, node.address, members)

    each(lab.nodes, start_on)
    containers.await_etcd(lab)
