# Written by release 0.7.0 on lab nodes, and recorded by `python -m tests.stored.record`.
backups: 0.5.0
timer: 0.5.0
restore:
  killed:
    n1:/etc/etcd/before-restore: |
      20270110T042634 restore from=a59cca38cf31:d8609cd9fd10163a backup=test-9225-1-20270110T042622Z.db
  given up:
    n1:/etc/etcd/before-restore: |
      ended 20270110T042634 done
  serving:
    n1:/etc/etcd/before-restore: |
      20270110T042642 restore from=a59cca38cf31:8cf0c7d891dde6d4 backup=test-9225-1-20270110T042622Z.db serving
  done:
    n1:/etc/etcd/before-restore: |
      20270110T042642 restore from=a59cca38cf31:8cf0c7d891dde6d4 backup=test-9225-1-20270110T042622Z.db done
  undoing:
    n1:/etc/etcd/before-restore: |
      20270110T042642 restore backup=test-9225-1-20270110T042622Z.db undone=2dee874cd0d97baf
fall: 0.6.0
attached: 0.6.0
adoption: 0.4.0
newer data:
  seen:
    inventory.journal.jsonl: |
      {"run": "20270110T044538-5f3678", "at": "2027-01-10T04:45:38.438+00:00", "event": "newer-data", "host": "n3", "cluster_id": "e08ccfc91e39f9cd", "member_id": "71d8b10acfc1f4f", "log_id": "5013751-1799556322", "revision": 21, "decision": "open"}
    etcd members: |
      {"header":{"cluster_id":16180536023937841613,"member_id":13960566792128805537,"raft_term":4},"members":[{"ID":512718836328046415,"name":"n3","peerURLs":["https://10.223.219.13:2380"],"clientURLs":["https://10.223.219.13:2379"]},{"ID":10113645333546531901,"name":"n2","peerURLs":["https://10.223.219.12:2380"],"clientURLs":["https://10.223.219.12:2379"]},{"ID":13960566792128805537,"name":"n1","peerURLs":["https://10.223.219.11:2380"],"clientURLs":["https://10.223.219.11:2379"]}]}
  given up:
    inventory.journal.jsonl: |
      {"run": "20270110T044538-5f3678", "at": "2027-01-10T04:45:38.438+00:00", "event": "newer-data", "host": "n3", "cluster_id": "e08ccfc91e39f9cd", "member_id": "71d8b10acfc1f4f", "log_id": "5013751-1799556322", "revision": 21, "decision": "open"}
      {"run": "20270110T044542-fe4dd3", "at": "2027-01-10T04:45:51.271+00:00", "event": "baseline", "cluster_id": "e08ccfc91e39f9cd", "revision": 1, "name": "test-9225-2-20270110T044545Z.db", "accepted": true, "fell_from": 0}
      {"run": "20270110T044542-fe4dd3", "at": "2027-01-10T04:45:51.274+00:00", "event": "newer-data", "host": "n3", "cluster_id": "e08ccfc91e39f9cd", "member_id": "71d8b10acfc1f4f", "log_id": "5013751-1799556322", "revision": 21, "decision": "given-up"}
members:
  replace-node:
    n3:/var/lib/etcdctl-remote/member-change: |
      replace-node n3 71d8b10acfc1f4f
    etcd members: |
      {"header":{"cluster_id":16180536023937841613,"member_id":13960566792128805537,"raft_term":4},"members":[{"ID":10113645333546531901,"name":"n2","peerURLs":["https://10.223.219.12:2380"],"clientURLs":["https://10.223.219.12:2379"]},{"ID":13960566792128805537,"name":"n1","peerURLs":["https://10.223.219.11:2380"],"clientURLs":["https://10.223.219.11:2379"]}]}
  add-node:
    n3:/var/lib/etcdctl-remote/member-change: |
      add-node n3 0
    etcd members: |
      {"header":{"cluster_id":16180536023937841613,"member_id":13960566792128805537,"raft_term":4},"members":[{"ID":10113645333546531901,"name":"n2","peerURLs":["https://10.223.219.12:2380"],"clientURLs":["https://10.223.219.12:2379"]},{"ID":13960566792128805537,"name":"n1","peerURLs":["https://10.223.219.11:2380"],"clientURLs":["https://10.223.219.11:2379"]},{"ID":16543532476488391272,"name":"n3","peerURLs":["https://10.223.219.13:2380"],"clientURLs":["https://10.223.219.13:2379"],"isLearner":true}]}
  remove-node:
    n1:/var/lib/etcdctl-remote/member-change: |
      remove-node n3 e5966f22cf3a9a68
    n3:/var/lib/etcdctl-remote/member-change: |
      add-node n3 0
    etcd members: |
      {"header":{"cluster_id":16180536023937841613,"member_id":13960566792128805537,"raft_term":4},"members":[{"ID":10113645333546531901,"name":"n2","peerURLs":["https://10.223.219.12:2380"],"clientURLs":["https://10.223.219.12:2379"]},{"ID":13960566792128805537,"name":"n1","peerURLs":["https://10.223.219.11:2380"],"clientURLs":["https://10.223.219.11:2379"]}]}
recover: 0.5.0
