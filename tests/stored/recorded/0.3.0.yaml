# Written by release 0.3.0 on lab nodes, and recorded by `python -m tests.stored.record`.
backups:
  taken:
    backups/test-9225-1-20270110T042345Z.db.json: |
      {
       "format": 2,
       "name": "test-9225-1-20270110T042345Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "20685b1082380d4f",
       "node": "n1",
       "member_id": "4ff5925627454b7a",
       "version": "3.5.16",
       "taken_at": "2027-01-10T04:23:45+00:00",
       "size": 20512,
       "sha256": "f714458d9ad4cf66f2d26b3fd7b98df0f4c4f5faaa2d50a207111a1ad1ea94fa",
       "stored_size": 20512,
       "stored_sha256": "f714458d9ad4cf66f2d26b3fd7b98df0f4c4f5faaa2d50a207111a1ad1ea94fa",
       "content": {
        "revision": 2,
        "compacted": 0,
        "keys": 1,
        "hash": "e9a4c3ee"
       },
       "drills": [
        {
         "at": "2027-01-10T04:23:47+00:00",
         "where": "laptop",
         "ok": true,
         "seconds": 1.309,
         "said": ""
        }
       ],
       "seconds": 0.154,
       "pki": "",
       "pki_sha256": "",
       "signature": "de945bab57954aba1bb2eaf5dd2dfc64d18aa713d598f86daf587632547d3df252fa5f67f615612cf2473d6647d97fb1835a13920a29db5da9091cd4c6ea2f00"
      }
    backups/test-9225-1-20270110T042349Z.db.json: |
      {
       "format": 2,
       "name": "test-9225-1-20270110T042349Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "20685b1082380d4f",
       "node": "n1",
       "member_id": "4ff5925627454b7a",
       "version": "3.5.16",
       "taken_at": "2027-01-10T04:23:49+00:00",
       "size": 20512,
       "sha256": "759ac8e55028c718fbcf82f682dd19067dc83473ea88308849055d1aa2bd4955",
       "stored_size": 20512,
       "stored_sha256": "759ac8e55028c718fbcf82f682dd19067dc83473ea88308849055d1aa2bd4955",
       "content": {
        "revision": 3,
        "compacted": 0,
        "keys": 2,
        "hash": "07f5c52b"
       },
       "drills": [
        {
         "at": "2027-01-10T04:23:50+00:00",
         "where": "laptop",
         "ok": true,
         "seconds": 0.816,
         "said": ""
        }
       ],
       "seconds": 0.158,
       "pki": "",
       "pki_sha256": "",
       "signature": "ef2421c795b45f0bf612333cfb86739437078dc1cc7d2f6117108f0344629f4350798d3a5d3553c76445c21a651c7e8c1d9082816111100ff49cba1cbf94680e"
      }
    backups/test-9225-1-20270110T042352Z.db.json: |
      {
       "format": 2,
       "name": "test-9225-1-20270110T042352Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "20685b1082380d4f",
       "node": "n1",
       "member_id": "4ff5925627454b7a",
       "version": "3.5.16",
       "taken_at": "2027-01-10T04:23:52+00:00",
       "size": 20512,
       "sha256": "01538528c70e9c58552c86d8d138a08049a3c1205833c5b0f6f040b8ee2d3b5f",
       "stored_size": 20512,
       "stored_sha256": "01538528c70e9c58552c86d8d138a08049a3c1205833c5b0f6f040b8ee2d3b5f",
       "content": null,
       "drills": [],
       "seconds": 0.221,
       "pki": "",
       "pki_sha256": "",
       "signature": "28cc442230da90a719881aa2b989ae58e6193bd1f02f0c7afb3dc10569540d72f0e9df10a6999fc438fd133359454d0a426132fcb5f6f0144e71a9dd585f0000"
      }
    inventory.journal.jsonl: |
      {"run": "20270110T042337-30e13c", "at": "2027-01-10T04:23:37.044+00:00", "event": "start", "task": "deploy", "cluster": "test-9225-1", "who": "root@vm", "pid": 26047, "arguments": {"yes": true, "dry_run": false, "confirm": true}, "clock": 12908.657, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042337-30e13c", "at": "2027-01-10T04:23:40.581+00:00", "event": "plan", "title": "deploy test-9225-1: etcd 3.5.16 on 1 node", "changes": 4, "stages": [{"title": "Install on all hosts", "kind": "other", "steps": [{"host": "n1", "step": "create system user etcd"}, {"host": "n1", "step": "write /etc/etcd/etcdctl.env, /usr/local/bin/etcdctl.sh, /etc/etcd/pki/86167cd65dd018f8/ca.crt and 16 more"}, {"host": "n1", "step": "write /etc/systemd/system/etcd.service"}]}, {"title": "Start all members together", "kind": "other", "steps": [{"host": "n1", "step": "start etcd"}]}]}
      {"run": "20270110T042337-30e13c", "at": "2027-01-10T04:23:40.617+00:00", "event": "stage", "number": 1, "total": 2, "title": "Install on all hosts", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042337-30e13c", "at": "2027-01-10T04:23:40.618+00:00", "event": "step", "host": "n1", "step": "create system user etcd"}
      {"run": "20270110T042337-30e13c", "at": "2027-01-10T04:23:40.726+00:00", "event": "done", "host": "n1", "step": "create system user etcd", "seconds": 0.108}
      {"run": "20270110T042337-30e13c", "at": "2027-01-10T04:23:40.727+00:00", "event": "step", "host": "n1", "step": "write /etc/etcd/etcdctl.env, /usr/local/bin/etcdctl.sh, /etc/etcd/pki/86167cd65dd018f8/ca.crt and 16 more"}
      {"run": "20270110T042337-30e13c", "at": "2027-01-10T04:23:40.898+00:00", "event": "done", "host": "n1", "step": "write /etc/etcd/etcdctl.env, /usr/local/bin/etcdctl.sh, /etc/etcd/pki/86167cd65dd018f8/ca.crt and 16 more", "seconds": 0.168}
      {"run": "20270110T042337-30e13c", "at": "2027-01-10T04:23:40.899+00:00", "event": "step", "host": "n1", "step": "write /etc/systemd/system/etcd.service"}
      {"run": "20270110T042337-30e13c", "at": "2027-01-10T04:23:41.302+00:00", "event": "done", "host": "n1", "step": "write /etc/systemd/system/etcd.service", "seconds": 0.4}
      {"run": "20270110T042337-30e13c", "at": "2027-01-10T04:23:41.303+00:00", "event": "stage", "number": 2, "total": 2, "title": "Start all members together", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042337-30e13c", "at": "2027-01-10T04:23:41.385+00:00", "event": "step", "host": "n1", "step": "start etcd"}
      {"run": "20270110T042337-30e13c", "at": "2027-01-10T04:23:42.561+00:00", "event": "done", "host": "n1", "step": "start etcd", "seconds": 1.175}
      {"run": "20270110T042337-30e13c", "at": "2027-01-10T04:23:42.848+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042343-cb8cc9", "at": "2027-01-10T04:23:43.200+00:00", "event": "start", "task": "deploy", "cluster": "test-9225-1", "who": "root@vm", "pid": 27832, "arguments": {"yes": true, "dry_run": false, "confirm": true}, "clock": 12914.814, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042343-cb8cc9", "at": "2027-01-10T04:23:44.279+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042345-6190e9", "at": "2027-01-10T04:23:45.274+00:00", "event": "start", "task": "backup", "cluster": "test-9225-1", "who": "root@vm", "pid": 28157, "arguments": {"node": "", "drill": true, "with_pki": false}, "clock": 12916.887, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042345-6190e9", "at": "2027-01-10T04:23:45.763+00:00", "event": "stage", "number": 1, "total": 3, "title": "Save a snapshot", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042345-6190e9", "at": "2027-01-10T04:23:45.769+00:00", "event": "step", "host": "n1", "step": "save a snapshot"}
      {"run": "20270110T042345-6190e9", "at": "2027-01-10T04:23:45.916+00:00", "event": "done", "host": "n1", "step": "save a snapshot", "seconds": 0.146}
      {"run": "20270110T042345-6190e9", "at": "2027-01-10T04:23:45.917+00:00", "event": "stage", "number": 2, "total": 3, "title": "Test restore and compare", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042345-6190e9", "at": "2027-01-10T04:23:45.917+00:00", "event": "step", "host": "laptop", "step": "test restore and compare"}
      {"run": "20270110T042345-6190e9", "at": "2027-01-10T04:23:47.507+00:00", "event": "done", "host": "laptop", "step": "test restore and compare", "seconds": 1.589}
      {"run": "20270110T042345-6190e9", "at": "2027-01-10T04:23:47.511+00:00", "event": "backup", "name": "test-9225-1-20270110T042345Z.db", "sha256": "f714458d9ad4cf66f2d26b3fd7b98df0f4c4f5faaa2d50a207111a1ad1ea94fa", "manifest": "20a8823bdf1e125e60edd5f98ce50070e72c105cfea4efcf2aa8bc12866f674c"}
      {"run": "20270110T042345-6190e9", "at": "2027-01-10T04:23:47.513+00:00", "event": "stage", "number": 3, "total": 3, "title": "Store the backup", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042345-6190e9", "at": "2027-01-10T04:23:47.514+00:00", "event": "step", "host": "laptop", "step": "store the backup"}
      {"run": "20270110T042345-6190e9", "at": "2027-01-10T04:23:47.520+00:00", "event": "done", "host": "laptop", "step": "store the backup", "seconds": 0.006}
      {"run": "20270110T042345-6190e9", "at": "2027-01-10T04:23:47.521+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042348-095136", "at": "2027-01-10T04:23:48.457+00:00", "event": "start", "task": "backup", "cluster": "test-9225-1", "who": "root@vm", "pid": 29274, "arguments": {"node": "", "drill": true, "with_pki": false}, "clock": 12920.071, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042348-095136", "at": "2027-01-10T04:23:49.062+00:00", "event": "stage", "number": 1, "total": 3, "title": "Save a snapshot", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042348-095136", "at": "2027-01-10T04:23:49.064+00:00", "event": "step", "host": "n1", "step": "save a snapshot"}
      {"run": "20270110T042348-095136", "at": "2027-01-10T04:23:49.219+00:00", "event": "done", "host": "n1", "step": "save a snapshot", "seconds": 0.152}
      {"run": "20270110T042348-095136", "at": "2027-01-10T04:23:49.220+00:00", "event": "stage", "number": 2, "total": 3, "title": "Test restore and compare", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042348-095136", "at": "2027-01-10T04:23:49.222+00:00", "event": "step", "host": "laptop", "step": "test restore and compare"}
      {"run": "20270110T042348-095136", "at": "2027-01-10T04:23:50.615+00:00", "event": "done", "host": "laptop", "step": "test restore and compare", "seconds": 1.393}
      {"run": "20270110T042348-095136", "at": "2027-01-10T04:23:50.621+00:00", "event": "backup", "name": "test-9225-1-20270110T042349Z.db", "sha256": "759ac8e55028c718fbcf82f682dd19067dc83473ea88308849055d1aa2bd4955", "manifest": "6cb96c4d8b83091e90011cd3e82241497775447eb6eec50192a01cf08873d557"}
      {"run": "20270110T042348-095136", "at": "2027-01-10T04:23:50.622+00:00", "event": "stage", "number": 3, "total": 3, "title": "Store the backup", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042348-095136", "at": "2027-01-10T04:23:50.624+00:00", "event": "step", "host": "laptop", "step": "store the backup"}
      {"run": "20270110T042348-095136", "at": "2027-01-10T04:23:50.634+00:00", "event": "done", "host": "laptop", "step": "store the backup", "seconds": 0.009}
      {"run": "20270110T042348-095136", "at": "2027-01-10T04:23:50.635+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042351-422a3b", "at": "2027-01-10T04:23:51.502+00:00", "event": "start", "task": "backup", "cluster": "test-9225-1", "who": "root@vm", "pid": 30305, "arguments": {"node": "", "drill": false, "with_pki": false}, "clock": 12923.115, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042351-422a3b", "at": "2027-01-10T04:23:52.415+00:00", "event": "stage", "number": 1, "total": 2, "title": "Save a snapshot", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042351-422a3b", "at": "2027-01-10T04:23:52.416+00:00", "event": "step", "host": "n1", "step": "save a snapshot"}
      {"run": "20270110T042351-422a3b", "at": "2027-01-10T04:23:52.635+00:00", "event": "done", "host": "n1", "step": "save a snapshot", "seconds": 0.219}
      {"run": "20270110T042351-422a3b", "at": "2027-01-10T04:23:52.637+00:00", "event": "backup", "name": "test-9225-1-20270110T042352Z.db", "sha256": "01538528c70e9c58552c86d8d138a08049a3c1205833c5b0f6f040b8ee2d3b5f", "manifest": "e5001cd47d7dc5aa16a96829d04e48022805c4212e95a889001a15077336f7e1"}
      {"run": "20270110T042351-422a3b", "at": "2027-01-10T04:23:52.639+00:00", "event": "stage", "number": 2, "total": 2, "title": "Store the backup", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042351-422a3b", "at": "2027-01-10T04:23:52.640+00:00", "event": "step", "host": "laptop", "step": "store the backup"}
      {"run": "20270110T042351-422a3b", "at": "2027-01-10T04:23:52.645+00:00", "event": "done", "host": "laptop", "step": "store the backup", "seconds": 0.005}
      {"run": "20270110T042351-422a3b", "at": "2027-01-10T04:23:52.646+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042353-3648fb", "at": "2027-01-10T04:23:53.495+00:00", "event": "start", "task": "backup.schedule", "cluster": "test-9225-1", "who": "root@vm", "pid": 30909, "arguments": {"yes": true, "dry_run": false, "confirm": false, "every": "1d", "keep": 0, "days": 0, "max_size": "", "remove": false}, "clock": 12925.109, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042353-3648fb", "at": "2027-01-10T04:23:54.512+00:00", "event": "plan", "title": "schedule backups of test-9225-1: one every 1d; each node keeps 14, for 30 days, up to 10 GiB", "changes": 3, "stages": [{"title": "Install the schedule", "kind": "other", "steps": [{"host": "n1", "step": "write /etc/etcd/backup.sh, /var/backups/etcd-test-9225-1"}, {"host": "n1", "step": "write etcd-backup.service and etcd-backup.timer, and start the timer"}]}, {"title": "Take a backup on the node whose turn it is", "kind": "other", "steps": [{"host": "n1", "step": "take a backup, if it is this node's turn"}]}]}
      {"run": "20270110T042353-3648fb", "at": "2027-01-10T04:23:54.515+00:00", "event": "stage", "number": 1, "total": 2, "title": "Install the schedule", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042353-3648fb", "at": "2027-01-10T04:23:54.517+00:00", "event": "step", "host": "n1", "step": "write /etc/etcd/backup.sh, /var/backups/etcd-test-9225-1"}
      {"run": "20270110T042353-3648fb", "at": "2027-01-10T04:23:54.827+00:00", "event": "done", "host": "n1", "step": "write /etc/etcd/backup.sh, /var/backups/etcd-test-9225-1", "seconds": 0.31}
      {"run": "20270110T042353-3648fb", "at": "2027-01-10T04:23:54.827+00:00", "event": "step", "host": "n1", "step": "write etcd-backup.service and etcd-backup.timer, and start the timer"}
      {"run": "20270110T042353-3648fb", "at": "2027-01-10T04:23:55.864+00:00", "event": "done", "host": "n1", "step": "write etcd-backup.service and etcd-backup.timer, and start the timer", "seconds": 1.036}
      {"run": "20270110T042353-3648fb", "at": "2027-01-10T04:23:55.865+00:00", "event": "stage", "number": 2, "total": 2, "title": "Take a backup on the node whose turn it is", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042353-3648fb", "at": "2027-01-10T04:23:55.866+00:00", "event": "step", "host": "n1", "step": "take a backup, if it is this node's turn"}
      {"run": "20270110T042353-3648fb", "at": "2027-01-10T04:23:58.246+00:00", "event": "done", "host": "n1", "step": "take a backup, if it is this node's turn", "seconds": 2.378}
      {"run": "20270110T042353-3648fb", "at": "2027-01-10T04:23:58.247+00:00", "event": "said", "host": "n1", "text": "saved /var/backups/etcd-test-9225-1/test-9225-1-20270110T042356Z.db: 20512 bytes, revision 4, checksum ok"}
      {"run": "20270110T042353-3648fb", "at": "2027-01-10T04:23:58.884+00:00", "event": "end", "exit": 0}
    inventory.yaml: |
      # Written by `invoke lab.up --name test-9225-1`.
      cluster: test-9225-1
      version: "3.5.16"
      ssh: {user: ops, key: id_ed25519, known_hosts: known_hosts}
      nodes:
        n1: 10.232.101.11
      release:
        archive: "~/.cache/etcdctl-remote/lab-releases/v{version}/etcd-v{version}-linux-{arch}.tar.gz"
      backup: {keep: {last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0}}
    etcd members: |
      {"header":{"cluster_id":2335216533253918031,"member_id":5761672197014113146,"raft_term":2},"members":[{"ID":5761672197014113146,"name":"n1","peerURLs":["https://10.232.101.11:2380"],"clientURLs":["https://10.232.101.11:2379"]}]}
timer: 0.1.0
restore: 0.1.0
adoption:
  before:
    n1:/etc/systemd/system/etcd.service: |
      [Service]
      Type=notify
      User=root
      ExecStart=/usr/local/bin/etcd
      Restart=always
      RestartSec=5
      EnvironmentFile=/etc/etcd.env
      [Install]
      WantedBy=multi-user.target
    n1:/etc/systemd/system/etcd.service.d/more.conf: |
      [Service]
      Environment=ETCD_MAX_WALS=7
    n1:/usr/local/bin/etcd: |
      a program
    n1:/usr/local/bin/etcdctl: |
      a program
    n1:/usr/local/bin/etcdctl.sh: |
      #!/bin/sh
      echo theirs
    n1:/usr/local/bin/etcdutl: |
      a program
  adopted:
    n1:/etc/systemd/system/etcd.service: |
      # Written by etcdctl-remote; changes are overwritten. Yours go into etcd.service.d/*.conf.
      [Unit]
      Description=etcd member n1 of cluster test-9225-1
      Documentation=https://etcd.io/docs/
      After=network-online.target time-sync.target
      Wants=network-online.target time-sync.target
      RequiresMountsFor=/var/lib/etcd
      # A member whose log is gone must never start again under its old identity: it would have
      # forgotten its votes. The marker says that it once was a member.
      AssertPathIsSymbolicLink=|!/etc/etcdctl-remote/member
      AssertPathExistsGlob=|/var/lib/etcd/member/wal/*.wal
      # Never give up: when the cause is gone (a full disk, a late address) the member is back.
      StartLimitIntervalSec=0

      [Service]
      Type=notify
      User=root
      Group=root
      Environment=ETCDCTL_REMOTE_DIGEST=2161fcef45f212a954b4f2dd0db782521f37c998914b8e8046b16f2de674036a
      UnsetEnvironment=ALL_PROXY HTTPS_PROXY HTTP_PROXY NO_PROXY all_proxy http_proxy https_proxy no_proxy
      ExecStart=/usr/local/bin/etcd \
        --advertise-client-urls=https://10.232.101.11:2379 \
        --auto-compaction-retention=8 \
        --cert-file=/etc/etcdctl-remote/pki/current/server.crt \
        --client-cert-auth=true \
        --data-dir=/var/lib/etcd \
        --initial-advertise-peer-urls=https://10.232.101.11:2380 \
        --initial-cluster=n1=https://10.232.101.11:2380 \
        --initial-cluster-state=existing \
        --initial-cluster-token=59d82347cea40dbeeb087b006303796b \
        --key-file=/etc/etcdctl-remote/pki/current/server.key \
        --listen-client-urls=https://10.232.101.11:2379,https://127.0.0.1:2379 \
        --listen-metrics-urls=http://127.0.0.1:2381 \
        --listen-peer-urls=https://10.232.101.11:2380 \
        --max-wals=7 \
        --metrics=basic \
        --name=n1 \
        --peer-cert-file=/etc/etcdctl-remote/pki/current/peer.crt \
        --peer-client-cert-auth=true \
        --peer-key-file=/etc/etcdctl-remote/pki/current/peer.key \
        --peer-trusted-ca-file=/etc/etcdctl-remote/pki/current/peer-ca.crt \
        --trusted-ca-file=/etc/etcdctl-remote/pki/current/ca.crt
      # etcd is ready only once a quorum is: from that moment on this host is a member. One that
      # cannot be marked must not run.
      ExecStartPost=+/bin/sh -c '[ -L /etc/etcdctl-remote/member ] || exec ln -sT identity /etc/etcdctl-remote/member'
      ReadWritePaths=/var/lib/etcd
      CapabilityBoundingSet=
      IOSchedulingClass=best-effort
      IOSchedulingPriority=2
      LimitNOFILE=65536
      LockPersonality=true
      Nice=-10
      NoNewPrivileges=true
      OOMScoreAdjust=-900
      PrivateDevices=true
      PrivateTmp=true
      ProtectClock=true
      ProtectControlGroups=true
      ProtectHome=true
      ProtectHostname=true
      ProtectKernelLogs=true
      ProtectKernelModules=true
      ProtectKernelTunables=true
      ProtectSystem=strict
      Restart=on-failure
      RestartSec=5s
      RestrictAddressFamilies=AF_INET AF_INET6 AF_NETLINK AF_UNIX
      RestrictNamespaces=true
      RestrictRealtime=true
      RestrictSUIDSGID=true
      SystemCallArchitectures=native
      SystemCallFilter=@system-service
      TimeoutStartSec=infinity
      TimeoutStopSec=90s
      UMask=0077

      [Install]
      WantedBy=multi-user.target
    n1:/usr/local/bin/etcd: -> /opt/etcd/v3.5.37/etcd
    n1:/usr/local/bin/etcdctl: -> /opt/etcd/v3.5.37/etcdctl
    n1:/usr/local/bin/etcdctl.sh: |
      #!/bin/sh
      # Written by etcdctl-remote; changes are overwritten.
      # etcdctl with this node's endpoint and certificates: just type `etcdctl.sh member list`.
      set -eu
      env=/etc/etcdctl-remote/etcdctl.env
      if [ ! -r "$env" ]; then
          echo "etcdctl.sh: cannot read $env; use sudo, or join the group root" >&2
          exit 1
      fi
      set -a
      . "$env"
      set +a
      # Members are reached directly, whatever /etc/environment says.
      unset ALL_PROXY HTTPS_PROXY HTTP_PROXY NO_PROXY all_proxy http_proxy https_proxy no_proxy
      # etcdctl refuses a setting that is given both ways; what is typed wins.
      for arg do
          case $arg in
              --) break ;;
              --cacert | --cacert=*) unset ETCDCTL_CACERT ;;
              --cert | --cert=*) unset ETCDCTL_CERT ;;
              --dial-timeout | --dial-timeout=*) unset ETCDCTL_DIAL_TIMEOUT ;;
              --endpoints | --endpoints=*) unset ETCDCTL_ENDPOINTS ;;
              --key | --key=*) unset ETCDCTL_KEY ;;
          esac
      done
      exec /usr/local/bin/etcdctl "$@"
    n1:/usr/local/bin/etcdutl: -> /opt/etcd/v3.5.37/etcdutl
    n1:/var/lib/etcdctl-remote/adoption/adopted.service: |
      # Written by etcdctl-remote; changes are overwritten. Yours go into etcd.service.d/*.conf.
      [Unit]
      Description=etcd member n1 of cluster test-9225-1
      Documentation=https://etcd.io/docs/
      After=network-online.target time-sync.target
      Wants=network-online.target time-sync.target
      RequiresMountsFor=/var/lib/etcd
      # A member whose log is gone must never start again under its old identity: it would have
      # forgotten its votes. The marker says that it once was a member.
      AssertPathIsSymbolicLink=|!/etc/etcdctl-remote/member
      AssertPathExistsGlob=|/var/lib/etcd/member/wal/*.wal
      # Never give up: when the cause is gone (a full disk, a late address) the member is back.
      StartLimitIntervalSec=0

      [Service]
      Type=notify
      User=root
      Group=root
      Environment=ETCDCTL_REMOTE_DIGEST=2161fcef45f212a954b4f2dd0db782521f37c998914b8e8046b16f2de674036a
      UnsetEnvironment=ALL_PROXY HTTPS_PROXY HTTP_PROXY NO_PROXY all_proxy http_proxy https_proxy no_proxy
      ExecStart=/usr/local/bin/etcd \
        --advertise-client-urls=https://10.232.101.11:2379 \
        --auto-compaction-retention=8 \
        --cert-file=/etc/etcdctl-remote/pki/current/server.crt \
        --client-cert-auth=true \
        --data-dir=/var/lib/etcd \
        --initial-advertise-peer-urls=https://10.232.101.11:2380 \
        --initial-cluster=n1=https://10.232.101.11:2380 \
        --initial-cluster-state=existing \
        --initial-cluster-token=59d82347cea40dbeeb087b006303796b \
        --key-file=/etc/etcdctl-remote/pki/current/server.key \
        --listen-client-urls=https://10.232.101.11:2379,https://127.0.0.1:2379 \
        --listen-metrics-urls=http://127.0.0.1:2381 \
        --listen-peer-urls=https://10.232.101.11:2380 \
        --max-wals=7 \
        --metrics=basic \
        --name=n1 \
        --peer-cert-file=/etc/etcdctl-remote/pki/current/peer.crt \
        --peer-client-cert-auth=true \
        --peer-key-file=/etc/etcdctl-remote/pki/current/peer.key \
        --peer-trusted-ca-file=/etc/etcdctl-remote/pki/current/peer-ca.crt \
        --trusted-ca-file=/etc/etcdctl-remote/pki/current/ca.crt
      # etcd is ready only once a quorum is: from that moment on this host is a member. One that
      # cannot be marked must not run.
      ExecStartPost=+/bin/sh -c '[ -L /etc/etcdctl-remote/member ] || exec ln -sT identity /etc/etcdctl-remote/member'
      ReadWritePaths=/var/lib/etcd
      CapabilityBoundingSet=
      IOSchedulingClass=best-effort
      IOSchedulingPriority=2
      LimitNOFILE=65536
      LockPersonality=true
      Nice=-10
      NoNewPrivileges=true
      OOMScoreAdjust=-900
      PrivateDevices=true
      PrivateTmp=true
      ProtectClock=true
      ProtectControlGroups=true
      ProtectHome=true
      ProtectHostname=true
      ProtectKernelLogs=true
      ProtectKernelModules=true
      ProtectKernelTunables=true
      ProtectSystem=strict
      Restart=on-failure
      RestartSec=5s
      RestrictAddressFamilies=AF_INET AF_INET6 AF_NETLINK AF_UNIX
      RestrictNamespaces=true
      RestrictRealtime=true
      RestrictSUIDSGID=true
      SystemCallArchitectures=native
      SystemCallFilter=@system-service
      TimeoutStartSec=infinity
      TimeoutStopSec=90s
      UMask=0077

      [Install]
      WantedBy=multi-user.target
    n1:/var/lib/etcdctl-remote/adoption/enabled: ''
    n1:/var/lib/etcdctl-remote/adoption/obsolete: |
      /etc/etcd.env
    n1:/var/lib/etcdctl-remote/adoption/programs/|usr|local|bin|etcd: |
      a program
    n1:/var/lib/etcdctl-remote/adoption/programs/|usr|local|bin|etcdctl: |
      a program
    n1:/var/lib/etcdctl-remote/adoption/programs/|usr|local|bin|etcdctl.sh: |
      #!/bin/sh
      echo theirs
    n1:/var/lib/etcdctl-remote/adoption/programs/|usr|local|bin|etcdutl: |
      a program
    n1:/var/lib/etcdctl-remote/adoption/unit: |
      etcd.service
    n1:/var/lib/etcdctl-remote/adoption/units/|etc|systemd|system|etcd.service: |
      [Service]
      Type=notify
      User=root
      ExecStart=/usr/local/bin/etcd
      Restart=always
      RestartSec=5
      EnvironmentFile=/etc/etcd.env
      [Install]
      WantedBy=multi-user.target
    n1:/var/lib/etcdctl-remote/adoption/units/|etc|systemd|system|etcd.service.d/more.conf: |
      [Service]
      Environment=ETCD_MAX_WALS=7
    inventory.yaml: |
      # Written by `adopt` from what runs on the hosts. Review it; `adopt` then takes the members over.
      # Until that is done, change only `ssh`, `backup` and `release`. A setting that is null stays at etcd's own default.
      cluster: test-9225-1
      version: 3.5.37
      ssh:
        user: ops
        key: id_ed25519
        known_hosts: known_hosts
      nodes:
        n1: 10.232.101.11
      user: root
      paths:
        config: /etc/etcdctl-remote
        data: /var/lib/etcd
      listen:
        metrics:
        - http://127.0.0.1:2381
      pki:
        peer_ca: same
        key: rsa-2048
        names:
        - etcd.example.org
      settings:
        logger: null
        log-outputs: null
        pre-vote: null
        auto-compaction-mode: null
        tls-min-version: null
        experimental-initial-corrupt-check: null
        experimental-compact-hash-check-enabled: null
        auto-compaction-retention: 8
        max-wals: 7
        metrics: basic
