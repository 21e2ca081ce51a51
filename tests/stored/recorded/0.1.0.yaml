# Written by release 0.1.0 on lab nodes, and recorded by `python -m tests.stored.record`.
backups:
  taken:
    backups/test-9225-1-20270110T042252Z.db.json: |
      {
       "format": 1,
       "name": "test-9225-1-20270110T042252Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "c140932e2753a93a",
       "node": "n1",
       "member_id": "98fcf4b62e7f60fc",
       "version": "3.5.16",
       "taken_at": "2027-01-10T04:22:52+00:00",
       "size": 20512,
       "sha256": "49d9940f04941dd44e3b0d3cbe9159b33bfd210ff09100b12ebc680678967ffd",
       "stored_size": 20512,
       "stored_sha256": "49d9940f04941dd44e3b0d3cbe9159b33bfd210ff09100b12ebc680678967ffd",
       "content": {
        "revision": 2,
        "compacted": 0,
        "keys": 1,
        "hash": "e9a4c3ee"
       },
       "drills": [
        {
         "at": "2027-01-10T04:22:55+00:00",
         "where": "laptop",
         "ok": true,
         "seconds": 1.668,
         "said": ""
        }
       ],
       "seconds": 0.199,
       "pki": ""
      }
    backups/test-9225-1-20270110T042257Z.db.json: |
      {
       "format": 1,
       "name": "test-9225-1-20270110T042257Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "c140932e2753a93a",
       "node": "n1",
       "member_id": "98fcf4b62e7f60fc",
       "version": "3.5.16",
       "taken_at": "2027-01-10T04:22:57+00:00",
       "size": 20512,
       "sha256": "b68500de0e5de4728ed890988f8eae3e60c65a17286bad3b68611996b83e0689",
       "stored_size": 20512,
       "stored_sha256": "b68500de0e5de4728ed890988f8eae3e60c65a17286bad3b68611996b83e0689",
       "content": {
        "revision": 3,
        "compacted": 0,
        "keys": 2,
        "hash": "07f5c52b"
       },
       "drills": [
        {
         "at": "2027-01-10T04:22:58+00:00",
         "where": "laptop",
         "ok": true,
         "seconds": 0.835,
         "said": ""
        }
       ],
       "seconds": 0.274,
       "pki": ""
      }
    backups/test-9225-1-20270110T042300Z.db.json: |
      {
       "format": 1,
       "name": "test-9225-1-20270110T042300Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "c140932e2753a93a",
       "node": "n1",
       "member_id": "98fcf4b62e7f60fc",
       "version": "3.5.16",
       "taken_at": "2027-01-10T04:23:00+00:00",
       "size": 20512,
       "sha256": "0c72e417eef04171fc0b1811609b4fa78175a292bd489175c0345ad870e58619",
       "stored_size": 20512,
       "stored_sha256": "0c72e417eef04171fc0b1811609b4fa78175a292bd489175c0345ad870e58619",
       "content": null,
       "drills": [],
       "seconds": 0.338,
       "pki": ""
      }
    inventory.journal.jsonl: |
      {"run": "20270110T042241-8b94ba", "at": "2027-01-10T04:22:41.317+00:00", "event": "start", "task": "deploy", "cluster": "test-9225-1", "who": "root@vm", "pid": 11335, "arguments": {"yes": true, "dry_run": false, "confirm": true}, "clock": 12852.926, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042241-8b94ba", "at": "2027-01-10T04:22:43.554+00:00", "event": "plan", "title": "deploy test-9225-1: etcd 3.5.16 on 1 nodes", "changes": 6, "stages": [{"title": "Install on all hosts", "steps": [{"host": "n1", "step": "create system user etcd"}, {"host": "n1", "step": "write /etc/etcd/etcdctl.env, /usr/local/bin/etcdctl.sh, /etc/etcd/pki/efccfb4a47194132/ca.crt and 16 more"}, {"host": "n1", "step": "write /etc/systemd/system/etcd.service"}]}, {"title": "Start all members together", "steps": [{"host": "n1", "step": "start etcd"}]}, {"title": "Record the membership on all hosts", "steps": [{"host": "n1", "step": "write /etc/etcd/member"}, {"host": "n1", "step": "write /etc/systemd/system/etcd.service"}]}]}
      {"run": "20270110T042241-8b94ba", "at": "2027-01-10T04:22:43.637+00:00", "event": "stage", "number": 1, "total": 3, "title": "Install on all hosts", "hosts": ["n1"]}
      {"run": "20270110T042241-8b94ba", "at": "2027-01-10T04:22:43.643+00:00", "event": "step", "host": "n1", "step": "create system user etcd"}
      {"run": "20270110T042241-8b94ba", "at": "2027-01-10T04:22:43.836+00:00", "event": "done", "host": "n1", "step": "create system user etcd", "seconds": 0.192}
      {"run": "20270110T042241-8b94ba", "at": "2027-01-10T04:22:43.836+00:00", "event": "step", "host": "n1", "step": "write /etc/etcd/etcdctl.env, /usr/local/bin/etcdctl.sh, /etc/etcd/pki/efccfb4a47194132/ca.crt and 16 more"}
      {"run": "20270110T042241-8b94ba", "at": "2027-01-10T04:22:44.255+00:00", "event": "done", "host": "n1", "step": "write /etc/etcd/etcdctl.env, /usr/local/bin/etcdctl.sh, /etc/etcd/pki/efccfb4a47194132/ca.crt and 16 more", "seconds": 0.413}
      {"run": "20270110T042241-8b94ba", "at": "2027-01-10T04:22:44.256+00:00", "event": "step", "host": "n1", "step": "write /etc/systemd/system/etcd.service"}
      {"run": "20270110T042241-8b94ba", "at": "2027-01-10T04:22:44.992+00:00", "event": "done", "host": "n1", "step": "write /etc/systemd/system/etcd.service", "seconds": 0.734}
      {"run": "20270110T042241-8b94ba", "at": "2027-01-10T04:22:44.993+00:00", "event": "stage", "number": 2, "total": 3, "title": "Start all members together", "hosts": ["n1"]}
      {"run": "20270110T042241-8b94ba", "at": "2027-01-10T04:22:45.256+00:00", "event": "step", "host": "n1", "step": "start etcd"}
      {"run": "20270110T042241-8b94ba", "at": "2027-01-10T04:22:45.562+00:00", "event": "done", "host": "n1", "step": "start etcd", "seconds": 0.304}
      {"run": "20270110T042241-8b94ba", "at": "2027-01-10T04:22:47.976+00:00", "event": "stage", "number": 3, "total": 3, "title": "Record the membership on all hosts", "hosts": ["n1"]}
      {"run": "20270110T042241-8b94ba", "at": "2027-01-10T04:22:47.982+00:00", "event": "step", "host": "n1", "step": "write /etc/etcd/member"}
      {"run": "20270110T042241-8b94ba", "at": "2027-01-10T04:22:48.093+00:00", "event": "done", "host": "n1", "step": "write /etc/etcd/member", "seconds": 0.107}
      {"run": "20270110T042241-8b94ba", "at": "2027-01-10T04:22:48.094+00:00", "event": "step", "host": "n1", "step": "write /etc/systemd/system/etcd.service"}
      {"run": "20270110T042241-8b94ba", "at": "2027-01-10T04:22:48.580+00:00", "event": "done", "host": "n1", "step": "write /etc/systemd/system/etcd.service", "seconds": 0.486}
      {"run": "20270110T042241-8b94ba", "at": "2027-01-10T04:22:48.722+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042249-89cc63", "at": "2027-01-10T04:22:49.665+00:00", "event": "start", "task": "deploy", "cluster": "test-9225-1", "who": "root@vm", "pid": 12579, "arguments": {"yes": true, "dry_run": false, "confirm": true}, "clock": 12861.279, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042249-89cc63", "at": "2027-01-10T04:22:50.631+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042251-ea99d7", "at": "2027-01-10T04:22:51.945+00:00", "event": "start", "task": "backup", "cluster": "test-9225-1", "who": "root@vm", "pid": 12905, "arguments": {"node": "", "drill": true, "with_pki": false}, "clock": 12863.559, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042251-ea99d7", "at": "2027-01-10T04:22:52.529+00:00", "event": "stage", "number": 1, "total": 3, "title": "Save a snapshot", "hosts": ["n1"]}
      {"run": "20270110T042251-ea99d7", "at": "2027-01-10T04:22:52.534+00:00", "event": "step", "host": "n1", "step": "save a snapshot"}
      {"run": "20270110T042251-ea99d7", "at": "2027-01-10T04:22:52.728+00:00", "event": "done", "host": "n1", "step": "save a snapshot", "seconds": 0.19}
      {"run": "20270110T042251-ea99d7", "at": "2027-01-10T04:22:52.729+00:00", "event": "stage", "number": 2, "total": 3, "title": "Restore it once, and compare", "hosts": ["laptop"]}
      {"run": "20270110T042251-ea99d7", "at": "2027-01-10T04:22:52.730+00:00", "event": "step", "host": "laptop", "step": "restore it once, and compare"}
      {"run": "20270110T042251-ea99d7", "at": "2027-01-10T04:22:55.256+00:00", "event": "done", "host": "laptop", "step": "restore it once, and compare", "seconds": 2.526}
      {"run": "20270110T042251-ea99d7", "at": "2027-01-10T04:22:55.257+00:00", "event": "stage", "number": 3, "total": 3, "title": "Store it", "hosts": ["laptop"]}
      {"run": "20270110T042251-ea99d7", "at": "2027-01-10T04:22:55.259+00:00", "event": "step", "host": "laptop", "step": "store it"}
      {"run": "20270110T042251-ea99d7", "at": "2027-01-10T04:22:55.266+00:00", "event": "done", "host": "laptop", "step": "store it", "seconds": 0.006}
      {"run": "20270110T042251-ea99d7", "at": "2027-01-10T04:22:55.267+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042256-b36274", "at": "2027-01-10T04:22:56.688+00:00", "event": "start", "task": "backup", "cluster": "test-9225-1", "who": "root@vm", "pid": 13800, "arguments": {"node": "", "drill": true, "with_pki": false}, "clock": 12868.301, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042256-b36274", "at": "2027-01-10T04:22:57.623+00:00", "event": "stage", "number": 1, "total": 3, "title": "Save a snapshot", "hosts": ["n1"]}
      {"run": "20270110T042256-b36274", "at": "2027-01-10T04:22:57.628+00:00", "event": "step", "host": "n1", "step": "save a snapshot"}
      {"run": "20270110T042256-b36274", "at": "2027-01-10T04:22:57.895+00:00", "event": "done", "host": "n1", "step": "save a snapshot", "seconds": 0.267}
      {"run": "20270110T042256-b36274", "at": "2027-01-10T04:22:57.896+00:00", "event": "stage", "number": 2, "total": 3, "title": "Restore it once, and compare", "hosts": ["laptop"]}
      {"run": "20270110T042256-b36274", "at": "2027-01-10T04:22:57.898+00:00", "event": "step", "host": "laptop", "step": "restore it once, and compare"}
      {"run": "20270110T042256-b36274", "at": "2027-01-10T04:22:58.984+00:00", "event": "done", "host": "laptop", "step": "restore it once, and compare", "seconds": 1.074}
      {"run": "20270110T042256-b36274", "at": "2027-01-10T04:22:58.985+00:00", "event": "stage", "number": 3, "total": 3, "title": "Store it", "hosts": ["laptop"]}
      {"run": "20270110T042256-b36274", "at": "2027-01-10T04:22:58.986+00:00", "event": "step", "host": "laptop", "step": "store it"}
      {"run": "20270110T042256-b36274", "at": "2027-01-10T04:22:58.996+00:00", "event": "done", "host": "laptop", "step": "store it", "seconds": 0.003}
      {"run": "20270110T042256-b36274", "at": "2027-01-10T04:22:58.997+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042300-476edf", "at": "2027-01-10T04:23:00.543+00:00", "event": "start", "task": "backup", "cluster": "test-9225-1", "who": "root@vm", "pid": 14422, "arguments": {"node": "", "drill": false, "with_pki": false}, "clock": 12872.151, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042300-476edf", "at": "2027-01-10T04:23:00.988+00:00", "event": "stage", "number": 1, "total": 2, "title": "Save a snapshot", "hosts": ["n1"]}
      {"run": "20270110T042300-476edf", "at": "2027-01-10T04:23:00.995+00:00", "event": "step", "host": "n1", "step": "save a snapshot"}
      {"run": "20270110T042300-476edf", "at": "2027-01-10T04:23:01.325+00:00", "event": "done", "host": "n1", "step": "save a snapshot", "seconds": 0.329}
      {"run": "20270110T042300-476edf", "at": "2027-01-10T04:23:01.328+00:00", "event": "stage", "number": 2, "total": 2, "title": "Store it", "hosts": ["laptop"]}
      {"run": "20270110T042300-476edf", "at": "2027-01-10T04:23:01.328+00:00", "event": "step", "host": "laptop", "step": "store it"}
      {"run": "20270110T042300-476edf", "at": "2027-01-10T04:23:01.341+00:00", "event": "done", "host": "laptop", "step": "store it", "seconds": 0.01}
      {"run": "20270110T042300-476edf", "at": "2027-01-10T04:23:01.342+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042302-6b0979", "at": "2027-01-10T04:23:02.652+00:00", "event": "start", "task": "backup.schedule", "cluster": "test-9225-1", "who": "root@vm", "pid": 14637, "arguments": {"yes": true, "dry_run": false, "confirm": false, "every": "1d", "keep": 0, "days": 0, "max_size": "", "remove": false}, "clock": 12874.264, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042302-6b0979", "at": "2027-01-10T04:23:03.126+00:00", "event": "plan", "title": "schedule backups of test-9225-1: one every 1d; each node keeps 14, for 30 days, up to 10 GiB", "changes": 3, "stages": [{"title": "Install the schedule", "steps": [{"host": "n1", "step": "write /etc/etcd/backup.sh, /var/backups/etcd-test-9225-1"}, {"host": "n1", "step": "write etcd-backup.service and etcd-backup.timer, and start the timer"}]}, {"title": "Have the node whose turn it is take a backup", "steps": [{"host": "n1", "step": "take a backup, if it is its turn"}]}]}
      {"run": "20270110T042302-6b0979", "at": "2027-01-10T04:23:03.130+00:00", "event": "stage", "number": 1, "total": 2, "title": "Install the schedule", "hosts": ["n1"]}
      {"run": "20270110T042302-6b0979", "at": "2027-01-10T04:23:03.134+00:00", "event": "step", "host": "n1", "step": "write /etc/etcd/backup.sh, /var/backups/etcd-test-9225-1"}
      {"run": "20270110T042302-6b0979", "at": "2027-01-10T04:23:03.185+00:00", "event": "done", "host": "n1", "step": "write /etc/etcd/backup.sh, /var/backups/etcd-test-9225-1", "seconds": 0.045}
      {"run": "20270110T042302-6b0979", "at": "2027-01-10T04:23:03.185+00:00", "event": "step", "host": "n1", "step": "write etcd-backup.service and etcd-backup.timer, and start the timer"}
      {"run": "20270110T042302-6b0979", "at": "2027-01-10T04:23:03.471+00:00", "event": "done", "host": "n1", "step": "write etcd-backup.service and etcd-backup.timer, and start the timer", "seconds": 0.285}
      {"run": "20270110T042302-6b0979", "at": "2027-01-10T04:23:03.471+00:00", "event": "stage", "number": 2, "total": 2, "title": "Have the node whose turn it is take a backup", "hosts": ["n1"]}
      {"run": "20270110T042302-6b0979", "at": "2027-01-10T04:23:03.475+00:00", "event": "step", "host": "n1", "step": "take a backup, if it is its turn"}
      {"run": "20270110T042302-6b0979", "at": "2027-01-10T04:23:04.085+00:00", "event": "done", "host": "n1", "step": "take a backup, if it is its turn", "seconds": 0.609}
      {"run": "20270110T042302-6b0979", "at": "2027-01-10T04:23:04.085+00:00", "event": "said", "host": "n1", "text": "saved /var/backups/etcd-test-9225-1/test-9225-1-20270110T042303Z.db: 20512 bytes, revision 4, its sum is right"}
      {"run": "20270110T042302-6b0979", "at": "2027-01-10T04:23:04.226+00:00", "event": "end", "exit": 0}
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
      {"header":{"cluster_id":13925291874267146554,"member_id":11023955051197456636,"raft_term":2},"members":[{"ID":11023955051197456636,"name":"n1","peerURLs":["https://10.232.101.11:2380"],"clientURLs":["https://10.232.101.11:2379"]}]}
timer:
  taken:
    n1:/var/backups/etcd-test-9225-1/test-9225-1-20270110T042303Z.db.json: |
      {
       "format": 1,
       "name": "test-9225-1-20270110T042303Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "c140932e2753a93a",
       "node": "n1",
       "member_id": "98fcf4b62e7f60fc",
       "version": "3.5.16",
       "taken_at": "2027-01-10T04:23:03+00:00",
       "size": 20512,
       "sha256": "11e85690c1e678ce669f4eabf134740c55dc736ca6ae29620a7096781da529ad",
       "stored_size": 20512,
       "stored_sha256": "11e85690c1e678ce669f4eabf134740c55dc736ca6ae29620a7096781da529ad",
       "content": null,
       "drills": [],
       "seconds": 0.0
      }
    n1:/var/backups/etcd-test-9225-1/test-9225-1-20270110T042304Z.db.json: |
      {
       "format": 1,
       "name": "test-9225-1-20270110T042304Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "c140932e2753a93a",
       "node": "n1",
       "member_id": "98fcf4b62e7f60fc",
       "version": "3.5.16",
       "taken_at": "2027-01-10T04:23:04+00:00",
       "size": 20512,
       "sha256": "d077a7a859c2b3d9d9514c83c873f2f27049d243e358fd61cf9f921c6c34765e",
       "stored_size": 20512,
       "stored_sha256": "d077a7a859c2b3d9d9514c83c873f2f27049d243e358fd61cf9f921c6c34765e",
       "content": null,
       "drills": [],
       "seconds": 1.0
      }
restore:
  done:
    n1:/etc/etcd/before-restore: |
      20270110T042307 restore done
