# Written by release 0.2.0 on lab nodes, and recorded by `python -m tests.stored.record`.
backups:
  taken:
    backups/test-9225-1-20270110T042315Z.db.json: |
      {
       "format": 2,
       "name": "test-9225-1-20270110T042315Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "af61ffbad3a73df6",
       "node": "n1",
       "member_id": "5de514495bad54f8",
       "version": "3.5.16",
       "taken_at": "2027-01-10T04:23:15+00:00",
       "size": 20512,
       "sha256": "575c51411970029439defff969c3469fbbedf18676ba24a4fb786e11f2a7d8df",
       "stored_size": 20512,
       "stored_sha256": "575c51411970029439defff969c3469fbbedf18676ba24a4fb786e11f2a7d8df",
       "content": {
        "revision": 2,
        "compacted": 0,
        "keys": 1,
        "hash": "e9a4c3ee"
       },
       "drills": [
        {
         "at": "2027-01-10T04:23:16+00:00",
         "where": "laptop",
         "ok": true,
         "seconds": 0.943,
         "said": ""
        }
       ],
       "seconds": 0.081,
       "pki": "",
       "pki_sha256": "",
       "signature": "31f38e73417586bfb4e21c968040e51a5e439a9f3cdd697bb18c3f8af5d8099b63f6a73fbd2d0981a54092a746f6d32a5b8da5640cadccc0e0b39a6f15559704"
      }
    backups/test-9225-1-20270110T042317Z.db.json: |
      {
       "format": 2,
       "name": "test-9225-1-20270110T042317Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "af61ffbad3a73df6",
       "node": "n1",
       "member_id": "5de514495bad54f8",
       "version": "3.5.16",
       "taken_at": "2027-01-10T04:23:17+00:00",
       "size": 20512,
       "sha256": "21da274acc544f681b0bcdced8eb244aa950850e9b278346fbfa12bb7365cb0c",
       "stored_size": 20512,
       "stored_sha256": "21da274acc544f681b0bcdced8eb244aa950850e9b278346fbfa12bb7365cb0c",
       "content": {
        "revision": 3,
        "compacted": 0,
        "keys": 2,
        "hash": "07f5c52b"
       },
       "drills": [
        {
         "at": "2027-01-10T04:23:19+00:00",
         "where": "laptop",
         "ok": true,
         "seconds": 1.162,
         "said": ""
        }
       ],
       "seconds": 0.348,
       "pki": "",
       "pki_sha256": "",
       "signature": "1e2fe8814c4f649701dd043937df2e73e5fc032ede43f4bad81b2cc60e272d64cc0921bc86b859e0ce4f58dd5ca25e43600c1a24349ed1ef2f7671d3dbf76c08"
      }
    backups/test-9225-1-20270110T042321Z.db.json: |
      {
       "format": 2,
       "name": "test-9225-1-20270110T042321Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "af61ffbad3a73df6",
       "node": "n1",
       "member_id": "5de514495bad54f8",
       "version": "3.5.16",
       "taken_at": "2027-01-10T04:23:21+00:00",
       "size": 20512,
       "sha256": "fc9e577e786c76862dce6f1c538209bde7a0171069d5964c5eb2217aa4b94c97",
       "stored_size": 20512,
       "stored_sha256": "fc9e577e786c76862dce6f1c538209bde7a0171069d5964c5eb2217aa4b94c97",
       "content": null,
       "drills": [],
       "seconds": 0.306,
       "pki": "",
       "pki_sha256": "",
       "signature": "b4683d2b63271e6447df41ea68b8cc9032448294c1a4b070f97fc133162708750c9659cce681fbf8154e910816fe0abffc167ed8005a605937dfe9432dac0d09"
      }
    inventory.journal.jsonl: |
      {"run": "20270110T042310-b652af", "at": "2027-01-10T04:23:10.740+00:00", "event": "start", "task": "deploy", "cluster": "test-9225-1", "who": "root@vm", "pid": 17275, "arguments": {"yes": true, "dry_run": false, "confirm": true}, "clock": 12882.354, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042310-b652af", "at": "2027-01-10T04:23:11.803+00:00", "event": "plan", "title": "deploy test-9225-1: etcd 3.5.16 on 1 nodes", "changes": 4, "stages": [{"title": "Install on all hosts", "kind": "other", "steps": [{"host": "n1", "step": "create system user etcd"}, {"host": "n1", "step": "write /etc/etcd/etcdctl.env, /usr/local/bin/etcdctl.sh, /etc/etcd/pki/b407d2014a32834b/ca.crt and 16 more"}, {"host": "n1", "step": "write /etc/systemd/system/etcd.service"}]}, {"title": "Start all members together", "kind": "other", "steps": [{"host": "n1", "step": "start etcd"}]}]}
      {"run": "20270110T042310-b652af", "at": "2027-01-10T04:23:11.855+00:00", "event": "stage", "number": 1, "total": 2, "title": "Install on all hosts", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042310-b652af", "at": "2027-01-10T04:23:11.856+00:00", "event": "step", "host": "n1", "step": "create system user etcd"}
      {"run": "20270110T042310-b652af", "at": "2027-01-10T04:23:11.922+00:00", "event": "done", "host": "n1", "step": "create system user etcd", "seconds": 0.065}
      {"run": "20270110T042310-b652af", "at": "2027-01-10T04:23:11.926+00:00", "event": "step", "host": "n1", "step": "write /etc/etcd/etcdctl.env, /usr/local/bin/etcdctl.sh, /etc/etcd/pki/b407d2014a32834b/ca.crt and 16 more"}
      {"run": "20270110T042310-b652af", "at": "2027-01-10T04:23:12.128+00:00", "event": "done", "host": "n1", "step": "write /etc/etcd/etcdctl.env, /usr/local/bin/etcdctl.sh, /etc/etcd/pki/b407d2014a32834b/ca.crt and 16 more", "seconds": 0.2}
      {"run": "20270110T042310-b652af", "at": "2027-01-10T04:23:12.129+00:00", "event": "step", "host": "n1", "step": "write /etc/systemd/system/etcd.service"}
      {"run": "20270110T042310-b652af", "at": "2027-01-10T04:23:12.438+00:00", "event": "done", "host": "n1", "step": "write /etc/systemd/system/etcd.service", "seconds": 0.309}
      {"run": "20270110T042310-b652af", "at": "2027-01-10T04:23:12.439+00:00", "event": "stage", "number": 2, "total": 2, "title": "Start all members together", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042310-b652af", "at": "2027-01-10T04:23:12.533+00:00", "event": "step", "host": "n1", "step": "start etcd"}
      {"run": "20270110T042310-b652af", "at": "2027-01-10T04:23:12.916+00:00", "event": "done", "host": "n1", "step": "start etcd", "seconds": 0.383}
      {"run": "20270110T042310-b652af", "at": "2027-01-10T04:23:13.151+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042313-a8b0b7", "at": "2027-01-10T04:23:13.586+00:00", "event": "start", "task": "deploy", "cluster": "test-9225-1", "who": "root@vm", "pid": 18288, "arguments": {"yes": true, "dry_run": false, "confirm": true}, "clock": 12885.2, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042313-a8b0b7", "at": "2027-01-10T04:23:14.097+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042314-00fb82", "at": "2027-01-10T04:23:14.820+00:00", "event": "start", "task": "backup", "cluster": "test-9225-1", "who": "root@vm", "pid": 18524, "arguments": {"node": "", "drill": true, "with_pki": false}, "clock": 12886.433, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042314-00fb82", "at": "2027-01-10T04:23:15.141+00:00", "event": "stage", "number": 1, "total": 3, "title": "Save a snapshot", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042314-00fb82", "at": "2027-01-10T04:23:15.142+00:00", "event": "step", "host": "n1", "step": "save a snapshot"}
      {"run": "20270110T042314-00fb82", "at": "2027-01-10T04:23:15.221+00:00", "event": "done", "host": "n1", "step": "save a snapshot", "seconds": 0.079}
      {"run": "20270110T042314-00fb82", "at": "2027-01-10T04:23:15.221+00:00", "event": "stage", "number": 2, "total": 3, "title": "Test restore and compare", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042314-00fb82", "at": "2027-01-10T04:23:15.222+00:00", "event": "step", "host": "laptop", "step": "test restore and compare"}
      {"run": "20270110T042314-00fb82", "at": "2027-01-10T04:23:16.280+00:00", "event": "done", "host": "laptop", "step": "test restore and compare", "seconds": 1.058}
      {"run": "20270110T042314-00fb82", "at": "2027-01-10T04:23:16.285+00:00", "event": "backup", "name": "test-9225-1-20270110T042315Z.db", "sha256": "575c51411970029439defff969c3469fbbedf18676ba24a4fb786e11f2a7d8df", "manifest": "f5bf0c898c7bc648817b8c5d17f615ec7798830940157e4bc49e3049eebb2fc7"}
      {"run": "20270110T042314-00fb82", "at": "2027-01-10T04:23:16.286+00:00", "event": "stage", "number": 3, "total": 3, "title": "Store the backup", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042314-00fb82", "at": "2027-01-10T04:23:16.288+00:00", "event": "step", "host": "laptop", "step": "store the backup"}
      {"run": "20270110T042314-00fb82", "at": "2027-01-10T04:23:16.292+00:00", "event": "done", "host": "laptop", "step": "store the backup", "seconds": 0.004}
      {"run": "20270110T042314-00fb82", "at": "2027-01-10T04:23:16.294+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042317-636bae", "at": "2027-01-10T04:23:17.121+00:00", "event": "start", "task": "backup", "cluster": "test-9225-1", "who": "root@vm", "pid": 19054, "arguments": {"node": "", "drill": true, "with_pki": false}, "clock": 12888.734, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042317-636bae", "at": "2027-01-10T04:23:17.949+00:00", "event": "stage", "number": 1, "total": 3, "title": "Save a snapshot", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042317-636bae", "at": "2027-01-10T04:23:17.951+00:00", "event": "step", "host": "n1", "step": "save a snapshot"}
      {"run": "20270110T042317-636bae", "at": "2027-01-10T04:23:18.295+00:00", "event": "done", "host": "n1", "step": "save a snapshot", "seconds": 0.343}
      {"run": "20270110T042317-636bae", "at": "2027-01-10T04:23:18.297+00:00", "event": "stage", "number": 2, "total": 3, "title": "Test restore and compare", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042317-636bae", "at": "2027-01-10T04:23:18.299+00:00", "event": "step", "host": "laptop", "step": "test restore and compare"}
      {"run": "20270110T042317-636bae", "at": "2027-01-10T04:23:19.611+00:00", "event": "done", "host": "laptop", "step": "test restore and compare", "seconds": 1.311}
      {"run": "20270110T042317-636bae", "at": "2027-01-10T04:23:19.614+00:00", "event": "backup", "name": "test-9225-1-20270110T042317Z.db", "sha256": "21da274acc544f681b0bcdced8eb244aa950850e9b278346fbfa12bb7365cb0c", "manifest": "1df611b8047bb598df47dc4622c892006d9efbd4a11364bbd538c3efa7a4e5f3"}
      {"run": "20270110T042317-636bae", "at": "2027-01-10T04:23:19.615+00:00", "event": "stage", "number": 3, "total": 3, "title": "Store the backup", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042317-636bae", "at": "2027-01-10T04:23:19.616+00:00", "event": "step", "host": "laptop", "step": "store the backup"}
      {"run": "20270110T042317-636bae", "at": "2027-01-10T04:23:19.630+00:00", "event": "done", "host": "laptop", "step": "store the backup", "seconds": 0.012}
      {"run": "20270110T042317-636bae", "at": "2027-01-10T04:23:19.631+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042320-3227c7", "at": "2027-01-10T04:23:20.509+00:00", "event": "start", "task": "backup", "cluster": "test-9225-1", "who": "root@vm", "pid": 20344, "arguments": {"node": "", "drill": false, "with_pki": false}, "clock": 12892.123, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042320-3227c7", "at": "2027-01-10T04:23:21.142+00:00", "event": "stage", "number": 1, "total": 2, "title": "Save a snapshot", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042320-3227c7", "at": "2027-01-10T04:23:21.146+00:00", "event": "step", "host": "n1", "step": "save a snapshot"}
      {"run": "20270110T042320-3227c7", "at": "2027-01-10T04:23:21.448+00:00", "event": "done", "host": "n1", "step": "save a snapshot", "seconds": 0.299}
      {"run": "20270110T042320-3227c7", "at": "2027-01-10T04:23:21.449+00:00", "event": "backup", "name": "test-9225-1-20270110T042321Z.db", "sha256": "fc9e577e786c76862dce6f1c538209bde7a0171069d5964c5eb2217aa4b94c97", "manifest": "8e17ad3a277c1409b3b56842071c75d5821a0b247dcff770e38402141494647f"}
      {"run": "20270110T042320-3227c7", "at": "2027-01-10T04:23:21.452+00:00", "event": "stage", "number": 2, "total": 2, "title": "Store the backup", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042320-3227c7", "at": "2027-01-10T04:23:21.452+00:00", "event": "step", "host": "laptop", "step": "store the backup"}
      {"run": "20270110T042320-3227c7", "at": "2027-01-10T04:23:21.457+00:00", "event": "done", "host": "laptop", "step": "store the backup", "seconds": 0.005}
      {"run": "20270110T042320-3227c7", "at": "2027-01-10T04:23:21.457+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042322-d6ebf1", "at": "2027-01-10T04:23:22.181+00:00", "event": "start", "task": "backup.schedule", "cluster": "test-9225-1", "who": "root@vm", "pid": 21101, "arguments": {"yes": true, "dry_run": false, "confirm": false, "every": "1d", "keep": 0, "days": 0, "max_size": "", "remove": false}, "clock": 12893.794, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042322-d6ebf1", "at": "2027-01-10T04:23:22.816+00:00", "event": "plan", "title": "schedule backups of test-9225-1: one every 1d; each node keeps 14, for 30 days, up to 10 GiB", "changes": 3, "stages": [{"title": "Install the schedule", "kind": "other", "steps": [{"host": "n1", "step": "write /etc/etcd/backup.sh, /var/backups/etcd-test-9225-1"}, {"host": "n1", "step": "write etcd-backup.service and etcd-backup.timer, and start the timer"}]}, {"title": "Take a backup on the node whose turn it is", "kind": "other", "steps": [{"host": "n1", "step": "take a backup, if it is this node's turn"}]}]}
      {"run": "20270110T042322-d6ebf1", "at": "2027-01-10T04:23:22.817+00:00", "event": "stage", "number": 1, "total": 2, "title": "Install the schedule", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042322-d6ebf1", "at": "2027-01-10T04:23:22.818+00:00", "event": "step", "host": "n1", "step": "write /etc/etcd/backup.sh, /var/backups/etcd-test-9225-1"}
      {"run": "20270110T042322-d6ebf1", "at": "2027-01-10T04:23:22.864+00:00", "event": "done", "host": "n1", "step": "write /etc/etcd/backup.sh, /var/backups/etcd-test-9225-1", "seconds": 0.046}
      {"run": "20270110T042322-d6ebf1", "at": "2027-01-10T04:23:22.865+00:00", "event": "step", "host": "n1", "step": "write etcd-backup.service and etcd-backup.timer, and start the timer"}
      {"run": "20270110T042322-d6ebf1", "at": "2027-01-10T04:23:23.809+00:00", "event": "done", "host": "n1", "step": "write etcd-backup.service and etcd-backup.timer, and start the timer", "seconds": 0.944}
      {"run": "20270110T042322-d6ebf1", "at": "2027-01-10T04:23:23.811+00:00", "event": "stage", "number": 2, "total": 2, "title": "Take a backup on the node whose turn it is", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042322-d6ebf1", "at": "2027-01-10T04:23:23.814+00:00", "event": "step", "host": "n1", "step": "take a backup, if it is this node's turn"}
      {"run": "20270110T042322-d6ebf1", "at": "2027-01-10T04:23:24.998+00:00", "event": "done", "host": "n1", "step": "take a backup, if it is this node's turn", "seconds": 1.182}
      {"run": "20270110T042322-d6ebf1", "at": "2027-01-10T04:23:24.999+00:00", "event": "said", "host": "n1", "text": "saved /var/backups/etcd-test-9225-1/test-9225-1-20270110T042324Z.db: 20512 bytes, revision 4, checksum ok"}
      {"run": "20270110T042322-d6ebf1", "at": "2027-01-10T04:23:25.315+00:00", "event": "end", "exit": 0}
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
      {"header":{"cluster_id":12637663207258275318,"member_id":6765836320497292536,"raft_term":2},"members":[{"ID":6765836320497292536,"name":"n1","peerURLs":["https://10.232.101.11:2380"],"clientURLs":["https://10.232.101.11:2379"]}]}
timer: 0.1.0
restore: 0.1.0
