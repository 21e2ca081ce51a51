# Written by release 0.4.0 on lab nodes, and recorded by `python -m tests.stored.record`.
backups:
  taken:
    backups/test-9225-1-20270110T042419Z.db.json: |
      {
       "format": 3,
       "name": "test-9225-1-20270110T042419Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "157fa48e54fe6990",
       "node": "n1",
       "member_id": "2a26627ec7d2712f",
       "version": "3.5.16",
       "taken_at": "2027-01-10T04:24:19+00:00",
       "size": 20512,
       "sha256": "658be09d3a2a97bb5b56d29b553bdd4997ea8d7a715ebf1a01209fe294628eca",
       "stored_size": 20512,
       "stored_sha256": "658be09d3a2a97bb5b56d29b553bdd4997ea8d7a715ebf1a01209fe294628eca",
       "content": {
        "revision": 2,
        "compacted": 0,
        "keys": 1,
        "hash": "e9a4c3ee"
       },
       "drills": [
        {
         "at": "2027-01-10T04:24:20+00:00",
         "where": "laptop",
         "ok": true,
         "seconds": 0.638,
         "said": ""
        }
       ],
       "seconds": 0.162,
       "pki": "",
       "pki_sha256": "",
       "signature": "d2cf9d093508c30192d158727bef3668773bd0827b74d8760d92acc7153ff1116a1e4210897b590274eb3065b188189bfe8ab83def35addb9229440e65ef5107",
       "last_change": "{\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"cluster\": \"test-9225-1\", \"format\": 1, \"inventory\": {\"nodes.n1\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"listed\"}, \"pki.key\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"ecdsa-p256\"}, \"ports.client\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"2379\"}, \"ports.peer\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"2380\"}, \"service.CapabilityBoundingSet\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#e3b0c442\"}, \"service.IOSchedulingClass\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#56809211\"}, \"service.IOSchedulingPriority\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#d4735e3a\"}, \"service.LimitNOFILE\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#0f255ec1\"}, \"service.LockPersonality\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.Nice\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#c171d4ec\"}, \"service.NoNewPrivileges\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.OOMScoreAdjust\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b71f2d0f\"}, \"service.PrivateDevices\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.PrivateTmp\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectClock\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectControlGroups\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectHome\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectHostname\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectKernelLogs\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectKernelModules\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectKernelTunables\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectSystem\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#3a3127f5\"}, \"service.Restart\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#ef1b7658\"}, \"service.RestartSec\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#93e3d8c5\"}, \"service.RestrictAddressFamilies\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#9488f4d3\"}, \"service.RestrictNamespaces\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.RestrictRealtime\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.RestrictSUIDSGID\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.SystemCallArchitectures\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#bef32d2c\"}, \"service.SystemCallFilter\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#1a0f812c\"}, \"service.TimeoutStartSec\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#d7998705\"}, \"service.TimeoutStopSec\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#2e9369c8\"}, \"service.UMask\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#ddfcd6f7\"}, \"settings.auto-compaction-mode\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#a8f9b083\"}, \"settings.auto-compaction-retention\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"1h\"}, \"settings.experimental-compact-hash-check-enabled\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"true\"}, \"settings.experimental-initial-corrupt-check\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"true\"}, \"settings.log-outputs\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#7e6b710b\"}, \"settings.logger\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b4c5ae2a\"}, \"settings.pre-vote\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"true\"}, \"settings.tls-min-version\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5243a51\"}, \"tls.clients\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"on\"}, \"tls.peers\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"on\"}, \"user\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"etcd\"}, \"version\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"3.5.16\"}}, \"shared\": null, \"store\": {\"directories\": {\"n1\": \"e3c37a2c4ba05bd7\"}, \"number\": 1, \"parts\": {\"cas\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"3f8848f16f22c1d55a0708dda5254350\"}, \"clients\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}, \"nodes\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"796e33773274cca08ea8cd38d98b284b\"}, \"passwords\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}, \"revocations\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}, \"secrets\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}}}, \"token\": \"0f37945632ff8cf459ec7116a6611087\"}",
       "agreement": {
        "verdict": "not-compared",
        "members": [
         "n1"
        ],
        "others": [],
        "why": "n1 is the only member"
       }
      }
    backups/test-9225-1-20270110T042421Z.db.json: |
      {
       "format": 3,
       "name": "test-9225-1-20270110T042421Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "157fa48e54fe6990",
       "node": "n1",
       "member_id": "2a26627ec7d2712f",
       "version": "3.5.16",
       "taken_at": "2027-01-10T04:24:21+00:00",
       "size": 20512,
       "sha256": "a7068d7ce80162da2146778d1cc864d5c077e64c9031e5023308e91317bb175f",
       "stored_size": 20512,
       "stored_sha256": "a7068d7ce80162da2146778d1cc864d5c077e64c9031e5023308e91317bb175f",
       "content": {
        "revision": 3,
        "compacted": 0,
        "keys": 2,
        "hash": "07f5c52b"
       },
       "drills": [
        {
         "at": "2027-01-10T04:24:23+00:00",
         "where": "laptop",
         "ok": true,
         "seconds": 1.493,
         "said": ""
        }
       ],
       "seconds": 0.294,
       "pki": "",
       "pki_sha256": "",
       "signature": "d01679a590b406941be974ce077f30439c2ea9286bc0ae56ce5194924f7806323f1ba1f0e38feaa9b5ede49f0e6c4a5d922b5aa18bc158126629b8a2083e240d",
       "last_change": "{\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"cluster\": \"test-9225-1\", \"format\": 1, \"inventory\": {\"nodes.n1\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"listed\"}, \"pki.key\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"ecdsa-p256\"}, \"ports.client\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"2379\"}, \"ports.peer\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"2380\"}, \"service.CapabilityBoundingSet\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#e3b0c442\"}, \"service.IOSchedulingClass\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#56809211\"}, \"service.IOSchedulingPriority\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#d4735e3a\"}, \"service.LimitNOFILE\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#0f255ec1\"}, \"service.LockPersonality\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.Nice\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#c171d4ec\"}, \"service.NoNewPrivileges\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.OOMScoreAdjust\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b71f2d0f\"}, \"service.PrivateDevices\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.PrivateTmp\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectClock\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectControlGroups\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectHome\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectHostname\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectKernelLogs\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectKernelModules\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectKernelTunables\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectSystem\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#3a3127f5\"}, \"service.Restart\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#ef1b7658\"}, \"service.RestartSec\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#93e3d8c5\"}, \"service.RestrictAddressFamilies\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#9488f4d3\"}, \"service.RestrictNamespaces\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.RestrictRealtime\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.RestrictSUIDSGID\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.SystemCallArchitectures\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#bef32d2c\"}, \"service.SystemCallFilter\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#1a0f812c\"}, \"service.TimeoutStartSec\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#d7998705\"}, \"service.TimeoutStopSec\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#2e9369c8\"}, \"service.UMask\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#ddfcd6f7\"}, \"settings.auto-compaction-mode\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#a8f9b083\"}, \"settings.auto-compaction-retention\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"1h\"}, \"settings.experimental-compact-hash-check-enabled\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"true\"}, \"settings.experimental-initial-corrupt-check\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"true\"}, \"settings.log-outputs\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#7e6b710b\"}, \"settings.logger\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b4c5ae2a\"}, \"settings.pre-vote\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"true\"}, \"settings.tls-min-version\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5243a51\"}, \"tls.clients\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"on\"}, \"tls.peers\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"on\"}, \"user\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"etcd\"}, \"version\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"3.5.16\"}}, \"shared\": null, \"store\": {\"directories\": {\"n1\": \"e3c37a2c4ba05bd7\"}, \"number\": 1, \"parts\": {\"cas\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"3f8848f16f22c1d55a0708dda5254350\"}, \"clients\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}, \"nodes\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"796e33773274cca08ea8cd38d98b284b\"}, \"passwords\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}, \"revocations\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}, \"secrets\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}}}, \"token\": \"0f37945632ff8cf459ec7116a6611087\"}",
       "agreement": {
        "verdict": "not-compared",
        "members": [
         "n1"
        ],
        "others": [],
        "why": "n1 is the only member"
       }
      }
    backups/test-9225-1-20270110T042425Z.db.json: |
      {
       "format": 3,
       "name": "test-9225-1-20270110T042425Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "157fa48e54fe6990",
       "node": "n1",
       "member_id": "2a26627ec7d2712f",
       "version": "3.5.16",
       "taken_at": "2027-01-10T04:24:25+00:00",
       "size": 20512,
       "sha256": "fe48c41411a8aa03b9a84f822a0f125a38c5456816c4aa42fbb640d4ab9e0360",
       "stored_size": 20512,
       "stored_sha256": "fe48c41411a8aa03b9a84f822a0f125a38c5456816c4aa42fbb640d4ab9e0360",
       "content": null,
       "drills": [],
       "seconds": 0.182,
       "pki": "",
       "pki_sha256": "",
       "signature": "36cb904c4081ec6fb20676c514d8def45f0d0b387c533492a9693fef63aca90a85774c632cd2ccb1873d62fccd1932d7c71e9d114a0fd13d8873f73ce1cb4907",
       "last_change": "{\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"cluster\": \"test-9225-1\", \"format\": 1, \"inventory\": {\"nodes.n1\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"listed\"}, \"pki.key\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"ecdsa-p256\"}, \"ports.client\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"2379\"}, \"ports.peer\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"2380\"}, \"service.CapabilityBoundingSet\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#e3b0c442\"}, \"service.IOSchedulingClass\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#56809211\"}, \"service.IOSchedulingPriority\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#d4735e3a\"}, \"service.LimitNOFILE\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#0f255ec1\"}, \"service.LockPersonality\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.Nice\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#c171d4ec\"}, \"service.NoNewPrivileges\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.OOMScoreAdjust\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b71f2d0f\"}, \"service.PrivateDevices\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.PrivateTmp\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectClock\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectControlGroups\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectHome\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectHostname\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectKernelLogs\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectKernelModules\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectKernelTunables\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectSystem\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#3a3127f5\"}, \"service.Restart\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#ef1b7658\"}, \"service.RestartSec\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#93e3d8c5\"}, \"service.RestrictAddressFamilies\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#9488f4d3\"}, \"service.RestrictNamespaces\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.RestrictRealtime\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.RestrictSUIDSGID\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.SystemCallArchitectures\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#bef32d2c\"}, \"service.SystemCallFilter\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#1a0f812c\"}, \"service.TimeoutStartSec\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#d7998705\"}, \"service.TimeoutStopSec\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#2e9369c8\"}, \"service.UMask\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#ddfcd6f7\"}, \"settings.auto-compaction-mode\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#a8f9b083\"}, \"settings.auto-compaction-retention\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"1h\"}, \"settings.experimental-compact-hash-check-enabled\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"true\"}, \"settings.experimental-initial-corrupt-check\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"true\"}, \"settings.log-outputs\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#7e6b710b\"}, \"settings.logger\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b4c5ae2a\"}, \"settings.pre-vote\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"true\"}, \"settings.tls-min-version\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5243a51\"}, \"tls.clients\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"on\"}, \"tls.peers\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"on\"}, \"user\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"etcd\"}, \"version\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"3.5.16\"}}, \"shared\": null, \"store\": {\"directories\": {\"n1\": \"e3c37a2c4ba05bd7\"}, \"number\": 1, \"parts\": {\"cas\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"3f8848f16f22c1d55a0708dda5254350\"}, \"clients\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}, \"nodes\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"796e33773274cca08ea8cd38d98b284b\"}, \"passwords\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}, \"revocations\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}, \"secrets\": {\"by\": {\"at\": \"2027-01-10T04:24:11Z\", \"run\": \"20270110T042410-0d7ff1\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}}}, \"token\": \"0f37945632ff8cf459ec7116a6611087\"}",
       "agreement": {
        "verdict": "not-compared",
        "members": [
         "n1"
        ],
        "others": [],
        "why": "n1 is the only member"
       }
      }
    inventory.journal.jsonl: |
      {"run": "20270110T042410-0d7ff1", "at": "2027-01-10T04:24:10.527+00:00", "event": "start", "task": "deploy", "cluster": "test-9225-1", "who": "root@vm", "pid": 3784, "arguments": {"yes": true, "dry_run": false, "confirm": true}, "clock": 12942.14, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042410-0d7ff1", "at": "2027-01-10T04:24:12.741+00:00", "event": "plan", "title": "deploy test-9225-1: etcd 3.5.16 on 1 node", "changes": 4, "stages": [{"title": "Install on all hosts", "kind": "other", "steps": [{"host": "n1", "step": "create system user etcd"}, {"host": "n1", "step": "write /etc/etcd/etcdctl.env, /usr/local/bin/etcdctl.sh, /etc/etcd/pki/e3c37a2c4ba05bd7/ca.crt and 16 more"}, {"host": "n1", "step": "write /etc/systemd/system/etcd.service"}]}, {"title": "Start all members together", "kind": "other", "steps": [{"host": "n1", "step": "start etcd"}]}]}
      {"run": "20270110T042410-0d7ff1", "at": "2027-01-10T04:24:12.792+00:00", "event": "stage", "number": 1, "total": 2, "title": "Install on all hosts", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042410-0d7ff1", "at": "2027-01-10T04:24:12.795+00:00", "event": "step", "host": "n1", "step": "create system user etcd"}
      {"run": "20270110T042410-0d7ff1", "at": "2027-01-10T04:24:12.881+00:00", "event": "done", "host": "n1", "step": "create system user etcd", "seconds": 0.085}
      {"run": "20270110T042410-0d7ff1", "at": "2027-01-10T04:24:12.881+00:00", "event": "step", "host": "n1", "step": "write /etc/etcd/etcdctl.env, /usr/local/bin/etcdctl.sh, /etc/etcd/pki/e3c37a2c4ba05bd7/ca.crt and 16 more"}
      {"run": "20270110T042410-0d7ff1", "at": "2027-01-10T04:24:13.071+00:00", "event": "done", "host": "n1", "step": "write /etc/etcd/etcdctl.env, /usr/local/bin/etcdctl.sh, /etc/etcd/pki/e3c37a2c4ba05bd7/ca.crt and 16 more", "seconds": 0.19}
      {"run": "20270110T042410-0d7ff1", "at": "2027-01-10T04:24:13.072+00:00", "event": "step", "host": "n1", "step": "write /etc/systemd/system/etcd.service"}
      {"run": "20270110T042410-0d7ff1", "at": "2027-01-10T04:24:13.387+00:00", "event": "done", "host": "n1", "step": "write /etc/systemd/system/etcd.service", "seconds": 0.313}
      {"run": "20270110T042410-0d7ff1", "at": "2027-01-10T04:24:13.388+00:00", "event": "stage", "number": 2, "total": 2, "title": "Start all members together", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042410-0d7ff1", "at": "2027-01-10T04:24:13.641+00:00", "event": "step", "host": "n1", "step": "start etcd"}
      {"run": "20270110T042410-0d7ff1", "at": "2027-01-10T04:24:14.171+00:00", "event": "done", "host": "n1", "step": "start etcd", "seconds": 0.529}
      {"run": "20270110T042410-0d7ff1", "at": "2027-01-10T04:24:14.777+00:00", "event": "saw", "runs": ["20270110T042410-0d7ff1"]}
      {"run": "20270110T042410-0d7ff1", "at": "2027-01-10T04:24:14.791+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042415-83c037", "at": "2027-01-10T04:24:15.635+00:00", "event": "start", "task": "deploy", "cluster": "test-9225-1", "who": "root@vm", "pid": 7082, "arguments": {"yes": true, "dry_run": false, "confirm": true}, "clock": 12947.248, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042415-83c037", "at": "2027-01-10T04:24:17.037+00:00", "event": "saw", "runs": ["20270110T042410-0d7ff1"]}
      {"run": "20270110T042415-83c037", "at": "2027-01-10T04:24:17.044+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042418-5386a3", "at": "2027-01-10T04:24:18.518+00:00", "event": "start", "task": "backup", "cluster": "test-9225-1", "who": "root@vm", "pid": 7965, "arguments": {"node": "", "drill": true, "with_pki": false}, "clock": 12950.131, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042418-5386a3", "at": "2027-01-10T04:24:19.063+00:00", "event": "stage", "number": 1, "total": 4, "title": "Save a snapshot", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042418-5386a3", "at": "2027-01-10T04:24:19.064+00:00", "event": "step", "host": "n1", "step": "save a snapshot"}
      {"run": "20270110T042418-5386a3", "at": "2027-01-10T04:24:19.218+00:00", "event": "done", "host": "n1", "step": "save a snapshot", "seconds": 0.153}
      {"run": "20270110T042418-5386a3", "at": "2027-01-10T04:24:19.222+00:00", "event": "stage", "number": 2, "total": 4, "title": "Compare the members", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042418-5386a3", "at": "2027-01-10T04:24:19.222+00:00", "event": "step", "host": "laptop", "step": "compare the members"}
      {"run": "20270110T042418-5386a3", "at": "2027-01-10T04:24:19.224+00:00", "event": "done", "host": "laptop", "step": "compare the members", "seconds": 0.0}
      {"run": "20270110T042418-5386a3", "at": "2027-01-10T04:24:19.258+00:00", "event": "stage", "number": 3, "total": 4, "title": "Test restore and compare", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042418-5386a3", "at": "2027-01-10T04:24:19.260+00:00", "event": "step", "host": "laptop", "step": "test restore and compare"}
      {"run": "20270110T042418-5386a3", "at": "2027-01-10T04:24:20.176+00:00", "event": "done", "host": "laptop", "step": "test restore and compare", "seconds": 0.913}
      {"run": "20270110T042418-5386a3", "at": "2027-01-10T04:24:20.181+00:00", "event": "backup", "name": "test-9225-1-20270110T042419Z.db", "sha256": "658be09d3a2a97bb5b56d29b553bdd4997ea8d7a715ebf1a01209fe294628eca", "manifest": "7b5e95a9a353d2292ef92b8511074ae847c0c99599fdb43757dc02edb76acfa9"}
      {"run": "20270110T042418-5386a3", "at": "2027-01-10T04:24:20.186+00:00", "event": "stage", "number": 4, "total": 4, "title": "Store the backup", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042418-5386a3", "at": "2027-01-10T04:24:20.187+00:00", "event": "step", "host": "laptop", "step": "store the backup"}
      {"run": "20270110T042418-5386a3", "at": "2027-01-10T04:24:20.194+00:00", "event": "done", "host": "laptop", "step": "store the backup", "seconds": 0.006}
      {"run": "20270110T042418-5386a3", "at": "2027-01-10T04:24:20.194+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042421-61477a", "at": "2027-01-10T04:24:21.439+00:00", "event": "start", "task": "backup", "cluster": "test-9225-1", "who": "root@vm", "pid": 8712, "arguments": {"node": "", "drill": true, "with_pki": false}, "clock": 12953.053, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042421-61477a", "at": "2027-01-10T04:24:21.817+00:00", "event": "stage", "number": 1, "total": 4, "title": "Save a snapshot", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042421-61477a", "at": "2027-01-10T04:24:21.820+00:00", "event": "step", "host": "n1", "step": "save a snapshot"}
      {"run": "20270110T042421-61477a", "at": "2027-01-10T04:24:22.109+00:00", "event": "done", "host": "n1", "step": "save a snapshot", "seconds": 0.281}
      {"run": "20270110T042421-61477a", "at": "2027-01-10T04:24:22.109+00:00", "event": "stage", "number": 2, "total": 4, "title": "Compare the members", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042421-61477a", "at": "2027-01-10T04:24:22.110+00:00", "event": "step", "host": "laptop", "step": "compare the members"}
      {"run": "20270110T042421-61477a", "at": "2027-01-10T04:24:22.111+00:00", "event": "done", "host": "laptop", "step": "compare the members", "seconds": 0.0}
      {"run": "20270110T042421-61477a", "at": "2027-01-10T04:24:22.146+00:00", "event": "stage", "number": 3, "total": 4, "title": "Test restore and compare", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042421-61477a", "at": "2027-01-10T04:24:22.147+00:00", "event": "step", "host": "laptop", "step": "test restore and compare"}
      {"run": "20270110T042421-61477a", "at": "2027-01-10T04:24:23.845+00:00", "event": "done", "host": "laptop", "step": "test restore and compare", "seconds": 1.695}
      {"run": "20270110T042421-61477a", "at": "2027-01-10T04:24:23.846+00:00", "event": "backup", "name": "test-9225-1-20270110T042421Z.db", "sha256": "a7068d7ce80162da2146778d1cc864d5c077e64c9031e5023308e91317bb175f", "manifest": "58d0fa8c08b09766e889cb69f15e779ef34a8aacdccababc8da0740e6d5a6895"}
      {"run": "20270110T042421-61477a", "at": "2027-01-10T04:24:23.848+00:00", "event": "stage", "number": 4, "total": 4, "title": "Store the backup", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042421-61477a", "at": "2027-01-10T04:24:23.848+00:00", "event": "step", "host": "laptop", "step": "store the backup"}
      {"run": "20270110T042421-61477a", "at": "2027-01-10T04:24:23.859+00:00", "event": "done", "host": "laptop", "step": "store the backup", "seconds": 0.009}
      {"run": "20270110T042421-61477a", "at": "2027-01-10T04:24:23.860+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042424-00bb64", "at": "2027-01-10T04:24:24.896+00:00", "event": "start", "task": "backup", "cluster": "test-9225-1", "who": "root@vm", "pid": 10314, "arguments": {"node": "", "drill": false, "with_pki": false}, "clock": 12956.51, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042424-00bb64", "at": "2027-01-10T04:24:25.351+00:00", "event": "stage", "number": 1, "total": 3, "title": "Save a snapshot", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042424-00bb64", "at": "2027-01-10T04:24:25.352+00:00", "event": "step", "host": "n1", "step": "save a snapshot"}
      {"run": "20270110T042424-00bb64", "at": "2027-01-10T04:24:25.529+00:00", "event": "done", "host": "n1", "step": "save a snapshot", "seconds": 0.175}
      {"run": "20270110T042424-00bb64", "at": "2027-01-10T04:24:25.530+00:00", "event": "stage", "number": 2, "total": 3, "title": "Compare the members", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042424-00bb64", "at": "2027-01-10T04:24:25.531+00:00", "event": "step", "host": "laptop", "step": "compare the members"}
      {"run": "20270110T042424-00bb64", "at": "2027-01-10T04:24:25.532+00:00", "event": "done", "host": "laptop", "step": "compare the members", "seconds": 0.0}
      {"run": "20270110T042424-00bb64", "at": "2027-01-10T04:24:25.535+00:00", "event": "backup", "name": "test-9225-1-20270110T042425Z.db", "sha256": "fe48c41411a8aa03b9a84f822a0f125a38c5456816c4aa42fbb640d4ab9e0360", "manifest": "a15d7880bb15ad9fc941db3bb9551a16c485733808d51d103ae8eb1a45c455e8"}
      {"run": "20270110T042424-00bb64", "at": "2027-01-10T04:24:25.538+00:00", "event": "stage", "number": 3, "total": 3, "title": "Store the backup", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042424-00bb64", "at": "2027-01-10T04:24:25.540+00:00", "event": "step", "host": "laptop", "step": "store the backup"}
      {"run": "20270110T042424-00bb64", "at": "2027-01-10T04:24:25.546+00:00", "event": "done", "host": "laptop", "step": "store the backup", "seconds": 0.006}
      {"run": "20270110T042424-00bb64", "at": "2027-01-10T04:24:25.546+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042426-73befa", "at": "2027-01-10T04:24:26.452+00:00", "event": "start", "task": "backup.schedule", "cluster": "test-9225-1", "who": "root@vm", "pid": 10975, "arguments": {"yes": true, "dry_run": false, "confirm": false, "every": "1d", "keep": 0, "days": 0, "max_size": "", "remove": false}, "clock": 12958.065, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042426-73befa", "at": "2027-01-10T04:24:27.299+00:00", "event": "plan", "title": "schedule backups of test-9225-1: one every 1d; each node keeps 14, for 30 days, up to 10 GiB", "changes": 3, "stages": [{"title": "Install the schedule", "kind": "other", "steps": [{"host": "n1", "step": "write /etc/etcd/backup.sh, /var/backups/etcd-test-9225-1"}, {"host": "n1", "step": "write etcd-backup.service and etcd-backup.timer, and start the timer"}]}, {"title": "Take a backup on the node whose turn it is", "kind": "other", "steps": [{"host": "n1", "step": "take a backup, if it is this node's turn"}]}]}
      {"run": "20270110T042426-73befa", "at": "2027-01-10T04:24:27.344+00:00", "event": "stage", "number": 1, "total": 2, "title": "Install the schedule", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042426-73befa", "at": "2027-01-10T04:24:27.346+00:00", "event": "step", "host": "n1", "step": "write /etc/etcd/backup.sh, /var/backups/etcd-test-9225-1"}
      {"run": "20270110T042426-73befa", "at": "2027-01-10T04:24:27.411+00:00", "event": "done", "host": "n1", "step": "write /etc/etcd/backup.sh, /var/backups/etcd-test-9225-1", "seconds": 0.061}
      {"run": "20270110T042426-73befa", "at": "2027-01-10T04:24:27.411+00:00", "event": "step", "host": "n1", "step": "write etcd-backup.service and etcd-backup.timer, and start the timer"}
      {"run": "20270110T042426-73befa", "at": "2027-01-10T04:24:28.080+00:00", "event": "done", "host": "n1", "step": "write etcd-backup.service and etcd-backup.timer, and start the timer", "seconds": 0.666}
      {"run": "20270110T042426-73befa", "at": "2027-01-10T04:24:28.081+00:00", "event": "stage", "number": 2, "total": 2, "title": "Take a backup on the node whose turn it is", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042426-73befa", "at": "2027-01-10T04:24:28.082+00:00", "event": "step", "host": "n1", "step": "take a backup, if it is this node's turn"}
      {"run": "20270110T042426-73befa", "at": "2027-01-10T04:24:30.843+00:00", "event": "done", "host": "n1", "step": "take a backup, if it is this node's turn", "seconds": 2.753}
      {"run": "20270110T042426-73befa", "at": "2027-01-10T04:24:30.844+00:00", "event": "said", "host": "n1", "text": "saved /var/backups/etcd-test-9225-1/test-9225-1-20270110T042428Z.db: 20512 bytes, revision 4, checksum ok"}
      {"run": "20270110T042426-73befa", "at": "2027-01-10T04:24:31.487+00:00", "event": "saw", "runs": ["20270110T042410-0d7ff1"]}
      {"run": "20270110T042426-73befa", "at": "2027-01-10T04:24:31.530+00:00", "event": "end", "exit": 0}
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
    n1:/var/lib/etcdctl-remote/last-change: |
      e3c37a2c4ba05bd7
      {"by": {"at": "2027-01-10T04:24:26Z", "run": "20270110T042426-73befa", "task": "backup.schedule", "who": "root@vm"}, "cluster": "test-9225-1", "format": 1, "inventory": {"nodes.n1": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "listed"}, "pki.key": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "ecdsa-p256"}, "ports.client": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "2379"}, "ports.peer": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "2380"}, "service.CapabilityBoundingSet": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#e3b0c442"}, "service.IOSchedulingClass": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#56809211"}, "service.IOSchedulingPriority": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#d4735e3a"}, "service.LimitNOFILE": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#0f255ec1"}, "service.LockPersonality": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.Nice": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#c171d4ec"}, "service.NoNewPrivileges": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.OOMScoreAdjust": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#b71f2d0f"}, "service.PrivateDevices": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.PrivateTmp": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.ProtectClock": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.ProtectControlGroups": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.ProtectHome": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.ProtectHostname": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.ProtectKernelLogs": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.ProtectKernelModules": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.ProtectKernelTunables": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.ProtectSystem": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#3a3127f5"}, "service.Restart": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#ef1b7658"}, "service.RestartSec": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#93e3d8c5"}, "service.RestrictAddressFamilies": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#9488f4d3"}, "service.RestrictNamespaces": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.RestrictRealtime": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.RestrictSUIDSGID": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.SystemCallArchitectures": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#bef32d2c"}, "service.SystemCallFilter": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#1a0f812c"}, "service.TimeoutStartSec": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#d7998705"}, "service.TimeoutStopSec": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#2e9369c8"}, "service.UMask": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#ddfcd6f7"}, "settings.auto-compaction-mode": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#a8f9b083"}, "settings.auto-compaction-retention": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "1h"}, "settings.experimental-compact-hash-check-enabled": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "true"}, "settings.experimental-initial-corrupt-check": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "true"}, "settings.log-outputs": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#7e6b710b"}, "settings.logger": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#b4c5ae2a"}, "settings.pre-vote": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "true"}, "settings.tls-min-version": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "#b5243a51"}, "tls.clients": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "on"}, "tls.peers": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "on"}, "user": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "etcd"}, "version": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "3.5.16"}}, "shared": null, "store": {"directories": {"n1": "e3c37a2c4ba05bd7"}, "number": 1, "parts": {"cas": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "3f8848f16f22c1d55a0708dda5254350"}, "clients": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "e3b0c44298fc1c149afbf4c8996fb924"}, "nodes": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "796e33773274cca08ea8cd38d98b284b"}, "passwords": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "e3b0c44298fc1c149afbf4c8996fb924"}, "revocations": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "e3b0c44298fc1c149afbf4c8996fb924"}, "secrets": {"by": {"at": "2027-01-10T04:24:11Z", "run": "20270110T042410-0d7ff1", "task": "deploy", "who": "root@vm"}, "value": "e3b0c44298fc1c149afbf4c8996fb924"}}}, "token": "0f37945632ff8cf459ec7116a6611087"}
    etcd members: |
      {"header":{"cluster_id":1549137728057010576,"member_id":3037223295365837103,"raft_term":2},"members":[{"ID":3037223295365837103,"name":"n1","peerURLs":["https://10.232.101.11:2380"],"clientURLs":["https://10.232.101.11:2379"]}]}
timer: 0.1.0
restore: 0.1.0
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
    etcd status: |
      [{"Endpoint":"https://10.232.101.11:2379","Status":{"header":{"cluster_id":3562958800952445172,"member_id":18351958988196261041,"revision":2,"raft_term":2},"version":"3.5.37","dbSize":20480,"leader":18351958988196261041,"raftIndex":6,"raftTerm":2,"raftAppliedIndex":6,"dbSizeInUse":20480}}]
  killed:
    n1:/var/lib/etcdctl-remote/restore-2379.unfinished: '{"task": "restore", "source": "test-9225-1-20270110T042803Z.db, SHA-256 dc0effe612b2", "stamp": "20270110T042809", "nodes": ["n1"], "ids": ["31722c26f01f48f4", "4a74f8bbe08fd137"], "undoes": null}'
  done:
    n1:/var/lib/etcdctl-remote/restore-2379.last: '{"task": "restore", "source": "test-9225-1-20270110T042803Z.db, SHA-256 dc0effe612b2", "stamp": "20270110T042809", "nodes": ["n1"], "ids": ["31722c26f01f48f4", "4a74f8bbe08fd137", "6393273643199149"], "undoes": null}'
    etcd status: |
      [{"Endpoint":"https://10.232.101.11:2379","Status":{"header":{"cluster_id":7175121745338798409,"member_id":11442471682724771422,"revision":1799555299000000,"raft_term":2},"version":"3.5.37","dbSize":20480,"leader":11442471682724771422,"raftIndex":4,"raftTerm":2,"raftAppliedIndex":4,"dbSizeInUse":16384}}]
  undoing:
    n1:/var/lib/etcdctl-remote/restore-2379.last: '{"task": "restore", "source": "test-9225-1-20270110T042803Z.db, SHA-256 dc0effe612b2", "stamp": "20270110T042809", "nodes": ["n1"], "ids": ["31722c26f01f48f4", "4a74f8bbe08fd137", "6393273643199149"], "undoes": null}'
    n1:/var/lib/etcdctl-remote/restore-2379.unfinished: '{"task": "restore --undo", "source": "moved-aside.20270110T042809", "stamp": "20270110T042831", "nodes": ["n1"], "ids": ["31722c26f01f48f4", "4a74f8bbe08fd137", "6393273643199149", "c0b735434e4fb113"], "undoes": "20270110T042809"}'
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
      Environment=ETCDCTL_REMOTE_DIGEST=310ad76880f3018270188bd69755eae8224b7cb0d2dbdef0e14b4030a6911a92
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
        --initial-cluster-token=649b78bf90ae4458446fbb2f8cef9e14 \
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
      Environment=ETCDCTL_REMOTE_DIGEST=310ad76880f3018270188bd69755eae8224b7cb0d2dbdef0e14b4030a6911a92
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
        --initial-cluster-token=649b78bf90ae4458446fbb2f8cef9e14 \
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
      # Until that is done, change only `ssh`, `backup`, `release` and `service`. A null setting keeps etcd's own default.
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
