# Written by release 0.6.0 on lab nodes, and recorded by `python -m tests.stored.record`.
backups: 0.5.0
timer: 0.5.0
restore:
  killed:
    n1:/etc/etcd/before-restore: |
      20270110T042556 restore from=8468618536d4:9022860f065c0780 backup=test-9225-1-20270110T042546Z.db
  given up: {}
  serving:
    n1:/etc/etcd/before-restore: |
      20270110T042604 restore from=8468618536d4:8f51f703c3c72cee backup=test-9225-1-20270110T042546Z.db serving
  done:
    n1:/etc/etcd/before-restore: |
      20270110T042604 restore from=8468618536d4:8f51f703c3c72cee backup=test-9225-1-20270110T042546Z.db done
  undoing:
    n1:/etc/etcd/before-restore: |
      20270110T042604 restore backup=test-9225-1-20270110T042546Z.db undone=73819bd211a126d2
fall:
  before:
    inventory.yaml: |
      cluster: test-9225-1
      managed: false
      cluster_id: 31722c26f01f48f4
      version: 3.5.37
      ssh:
        user: ops
        key: id_ed25519
        known_hosts: known_hosts
      nodes:
        n1: 10.232.101.11
      attach:
        members:
          n1:
            run_by: etcd.service
            data_dir: /var/lib/etcd
      release:
        archive: ~/.cache/etcdctl-remote/lab-releases/v{version}/etcd-v{version}-linux-{arch}.tar.gz
    etcd status: |
      [{"Endpoint":"https://10.232.101.11:2379","Status":{"header":{"cluster_id":3562958800952445172,"member_id":18351958988196261041,"revision":2,"raft_term":2},"version":"3.5.37","dbSize":24576,"leader":18351958988196261041,"raftIndex":6,"raftTerm":2,"raftAppliedIndex":6,"dbSizeInUse":16384}}]
  seen:
    inventory.journal.jsonl: |
      {"run": "20270110T042941-d8edd7", "at": "2027-01-10T04:29:41.546+00:00", "event": "baseline", "cluster_id": "31722c26f01f48f4", "revision": 2, "name": "", "accepted": false, "fell_from": 0}
      {"run": "20270110T042943-547876", "at": "2027-01-10T04:29:48.431+00:00", "event": "baseline", "cluster_id": "31722c26f01f48f4", "revision": 2, "name": "test-9225-1-20270110T042946Z.db", "accepted": true, "fell_from": 0}
      {"run": "20270110T042954-a9a4ed", "at": "2027-01-10T04:29:54.365+00:00", "event": "baseline", "cluster_id": "31722c26f01f48f4", "revision": 1, "name": "", "accepted": false, "fell_from": 2}
  backed up:
    backups/test-9225-1-20270110T042946Z.db.json: |
      {
       "format": 3,
       "name": "test-9225-1-20270110T042946Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "31722c26f01f48f4",
       "node": "n1",
       "member_id": "feaf417787f9acb1",
       "version": "3.5.37",
       "taken_at": "2027-01-10T04:29:46+00:00",
       "size": 24608,
       "sha256": "30f03560583e907f1e01d3564f5bd47c05b066aa40c4d3e8794c0aaadc790e20",
       "stored_size": 24608,
       "stored_sha256": "30f03560583e907f1e01d3564f5bd47c05b066aa40c4d3e8794c0aaadc790e20",
       "content": {
        "revision": 2,
        "compacted": 0,
        "keys": 1,
        "hash": "c35adf0e"
       },
       "drills": [
        {
         "at": "2027-01-10T04:29:48+00:00",
         "where": "laptop",
         "ok": true,
         "seconds": 1.601,
         "said": ""
        }
       ],
       "seconds": 0.101,
       "pki": "",
       "pki_sha256": "",
       "signature": "9870b8ce2f559b3f2e76c2ba41f4839b449fcb6643f51fedc79d21d3d0aa71571f8f5d6a39615773bbfb8e92efd13a768b36f08e1ce219a8115bd03390dc160a",
       "agreement": {
        "verdict": "not-compared",
        "members": [
         "n1"
        ],
        "others": [],
        "why": "n1 is the only member"
       }
      }
    backups/test-9225-1-20270110T042958Z.db.json: |
      {
       "format": 4,
       "name": "test-9225-1-20270110T042958Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "31722c26f01f48f4",
       "node": "n1",
       "member_id": "feaf417787f9acb1",
       "version": "3.5.37",
       "taken_at": "2027-01-10T04:29:58+00:00",
       "size": 20512,
       "sha256": "3f78f89ef2b059a8be1366e30ede3241ea8b81eba1e8e4103de2f0eba8d88537",
       "stored_size": 20512,
       "stored_sha256": "3f78f89ef2b059a8be1366e30ede3241ea8b81eba1e8e4103de2f0eba8d88537",
       "content": {
        "revision": 1,
        "compacted": 0,
        "keys": 0,
        "hash": "40a4756d"
       },
       "drills": [
        {
         "at": "2027-01-10T04:30:00+00:00",
         "where": "laptop",
         "ok": true,
         "seconds": 1.851,
         "said": ""
        }
       ],
       "seconds": 0.087,
       "pki": "",
       "pki_sha256": "",
       "signature": "f6b6b906c237e66e8f383263e8de00f06564f0f4c5f60b3e032e6817ce224093aa96ebcd847444caac44166abb653b9f6b0a977bddb1f46b49e33a2dcb6ba208",
       "fell_from": 2,
       "agreement": {
        "verdict": "not-compared",
        "members": [
         "n1"
        ],
        "others": [],
        "why": "n1 is the only member"
       }
      }
  accepted:
    inventory.journal.jsonl: |
      {"run": "20270110T042941-d8edd7", "at": "2027-01-10T04:29:41.546+00:00", "event": "baseline", "cluster_id": "31722c26f01f48f4", "revision": 2, "name": "", "accepted": false, "fell_from": 0}
      {"run": "20270110T042943-547876", "at": "2027-01-10T04:29:48.431+00:00", "event": "baseline", "cluster_id": "31722c26f01f48f4", "revision": 2, "name": "test-9225-1-20270110T042946Z.db", "accepted": true, "fell_from": 0}
      {"run": "20270110T042954-a9a4ed", "at": "2027-01-10T04:29:54.365+00:00", "event": "baseline", "cluster_id": "31722c26f01f48f4", "revision": 1, "name": "", "accepted": false, "fell_from": 2}
      {"run": "20270110T042955-f680e5", "at": "2027-01-10T04:30:00.400+00:00", "event": "baseline", "cluster_id": "31722c26f01f48f4", "revision": 1, "name": "test-9225-1-20270110T042958Z.db", "accepted": false, "fell_from": 2}
      {"run": "20270110T043001-61f0e8", "at": "2027-01-10T04:30:04.835+00:00", "event": "baseline", "cluster_id": "31722c26f01f48f4", "revision": 1, "name": "test-9225-1-20270110T043003Z.db", "accepted": true, "fell_from": 0}
attached:
  attached:
    inventory.yaml: |
      # Another tool runs this cluster; tasks read its settings from the hosts each time. See `help attached`.
      cluster: test-9225-1
      managed: false
      cluster_id: 31722c26f01f48f4
      version: 3.5.37
      ssh:
        user: ops
        key: id_ed25519
        known_hosts: known_hosts
      nodes:
        n1: 10.232.101.11
      attach:
        members:
          n1:
            run_by: etcd.service
            data_dir: /var/lib/etcd
    etcd status: |
      [{"Endpoint":"https://10.232.101.11:2379","Status":{"header":{"cluster_id":3562958800952445172,"member_id":18351958988196261041,"revision":2,"raft_term":2},"version":"3.5.37","dbSize":24576,"leader":18351958988196261041,"raftIndex":6,"raftTerm":2,"raftAppliedIndex":6,"dbSizeInUse":24576}}]
  killed:
    n1:/var/lib/etcdctl-remote/restore-2379.unfinished: '{"task": "restore", "source": "30f03560583e", "stamp": "20270110T043010", "nodes": ["n1"], "ids": ["31722c26f01f48f4", "127684cf8c8f7179"], "undoes": null, "peer_urls": {"n1": ["https://10.232.101.11:2380"]}, "renaming_back": false, "serving": false, "backup": "test-9225-1-20270110T042946Z.db", "next_run_began": false}'
  serving:
    n1:/var/lib/etcdctl-remote/restore-2379.unfinished: '{"task": "restore", "source": "30f03560583e", "stamp": "20270110T043010", "nodes": ["n1"], "ids": ["31722c26f01f48f4", "127684cf8c8f7179", "91d705b7d8b0e9b2"], "undoes": null, "peer_urls": {}, "renaming_back": false, "serving": true, "backup": "test-9225-1-20270110T042946Z.db", "next_run_began": false}'
  done:
    n1:/var/lib/etcdctl-remote/restore-2379.last: '{"task": "restore", "source": "30f03560583e", "stamp": "20270110T043010", "nodes": ["n1"], "ids": ["31722c26f01f48f4", "127684cf8c8f7179", "91d705b7d8b0e9b2"], "undoes": null, "peer_urls": {}, "renaming_back": false, "serving": false, "backup": "test-9225-1-20270110T042946Z.db", "next_run_began": false}'
    etcd status: |
      [{"Endpoint":"https://10.232.101.11:2379","Status":{"header":{"cluster_id":10508874542664968626,"member_id":15893578032695531821,"revision":1799555426000000,"raft_term":2},"version":"3.5.37","dbSize":24576,"leader":15893578032695531821,"raftIndex":4,"raftTerm":2,"raftAppliedIndex":4,"dbSizeInUse":16384}}]
  undoing:
    n1:/var/lib/etcdctl-remote/restore-2379.last: '{"task": "restore", "source": "30f03560583e", "stamp": "20270110T043010", "nodes": ["n1"], "ids": ["31722c26f01f48f4", "127684cf8c8f7179", "91d705b7d8b0e9b2"], "undoes": null, "peer_urls": {}, "renaming_back": false, "serving": false, "backup": "test-9225-1-20270110T042946Z.db", "next_run_began": false}'
    n1:/var/lib/etcdctl-remote/restore-2379.unfinished: '{"task": "restore --undo", "source": "moved-aside.20270110T043010", "stamp": "20270110T043010", "nodes": ["n1"], "ids": ["31722c26f01f48f4", "127684cf8c8f7179", "91d705b7d8b0e9b2", "317410e8c2d7299c"], "undoes": "20270110T043010", "peer_urls": {"n1": ["https://10.232.101.11:2380"]}, "renaming_back": false, "serving": false, "backup": "test-9225-1-20270110T042946Z.db", "next_run_began": false}'
adoption: 0.4.0
members:
  replace-node:
    n3:/var/lib/etcdctl-remote/member-change: |
      replace-node n3 c8e9adac058ad041
    etcd members: |
      {"header":{"cluster_id":6456394872925199811,"member_id":16277034968305763802,"raft_term":2},"members":[{"ID":6198386002628186962,"name":"n2","peerURLs":["https://10.223.219.12:2380"],"clientURLs":["https://10.223.219.12:2379"]},{"ID":16277034968305763802,"name":"n1","peerURLs":["https://10.223.219.11:2380"],"clientURLs":["https://10.223.219.11:2379"]}]}
  add-node:
    n3:/var/lib/etcdctl-remote/member-change: |
      add-node n3 0
    etcd members: |
      {"header":{"cluster_id":6456394872925199811,"member_id":16277034968305763802,"raft_term":2},"members":[{"ID":6198386002628186962,"name":"n2","peerURLs":["https://10.223.219.12:2380"],"clientURLs":["https://10.223.219.12:2379"]},{"ID":11032525441232076293,"name":"n3","peerURLs":["https://10.223.219.13:2380"],"clientURLs":["https://10.223.219.13:2379"],"isLearner":true},{"ID":16277034968305763802,"name":"n1","peerURLs":["https://10.223.219.11:2380"],"clientURLs":["https://10.223.219.11:2379"]}]}
  remove-node:
    n2:/var/lib/etcdctl-remote/member-change: |
      remove-node n3 991b676f9c18fe05
    n3:/var/lib/etcdctl-remote/member-change: |
      add-node n3 0
    etcd members: |
      {"header":{"cluster_id":6456394872925199811,"member_id":16277034968305763802,"raft_term":2},"members":[{"ID":6198386002628186962,"name":"n2","peerURLs":["https://10.223.219.12:2380"],"clientURLs":["https://10.223.219.12:2379"]},{"ID":16277034968305763802,"name":"n1","peerURLs":["https://10.223.219.11:2380"],"clientURLs":["https://10.223.219.11:2379"]}]}
recover: 0.5.0
