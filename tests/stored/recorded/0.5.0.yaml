# Written by release 0.5.0 on lab nodes, and recorded by `python -m tests.stored.record`.
backups:
  taken:
    backups/test-9225-1-20270110T042453Z.db.json: |
      {
       "format": 3,
       "name": "test-9225-1-20270110T042453Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "99ad0bca351f8296",
       "node": "n1",
       "member_id": "57843f89e1b2d862",
       "version": "3.5.16",
       "taken_at": "2027-01-10T04:24:53+00:00",
       "size": 20512,
       "sha256": "7e67b931164cf6dd71d03621f5d2154ea105c86c5700605062cf2d4de55f06bc",
       "stored_size": 20512,
       "stored_sha256": "7e67b931164cf6dd71d03621f5d2154ea105c86c5700605062cf2d4de55f06bc",
       "content": {
        "revision": 2,
        "compacted": 0,
        "keys": 1,
        "hash": "e9a4c3ee"
       },
       "drills": [
        {
         "at": "2027-01-10T04:24:55+00:00",
         "where": "laptop",
         "ok": true,
         "seconds": 0.998,
         "said": ""
        }
       ],
       "seconds": 0.167,
       "pki": "",
       "pki_sha256": "",
       "signature": "bf2fa0fd32056294cb157d8f8ef9f26e3c2df723d01e9aeffd0cf7886cdcee7fc79d2fcc1e320c3718bbccc97f549575174d37ece534930ea9cedbce73025701",
       "last_change": "{\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"cluster\": \"test-9225-1\", \"exposed\": [], \"format\": 1, \"inventory\": {\"nodes.n1\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"listed\"}, \"pki.key\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"ecdsa-p256\"}, \"ports.client\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"2379\"}, \"ports.peer\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"2380\"}, \"service.CapabilityBoundingSet\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#e3b0c442\"}, \"service.IOSchedulingClass\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#56809211\"}, \"service.IOSchedulingPriority\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#d4735e3a\"}, \"service.LimitNOFILE\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#0f255ec1\"}, \"service.LockPersonality\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.Nice\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#c171d4ec\"}, \"service.NoNewPrivileges\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.OOMScoreAdjust\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b71f2d0f\"}, \"service.PrivateDevices\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.PrivateTmp\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectClock\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectControlGroups\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectHome\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectHostname\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectKernelLogs\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectKernelModules\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectKernelTunables\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectSystem\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#3a3127f5\"}, \"service.Restart\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#ef1b7658\"}, \"service.RestartSec\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#93e3d8c5\"}, \"service.RestrictAddressFamilies\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#9488f4d3\"}, \"service.RestrictNamespaces\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.RestrictRealtime\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.RestrictSUIDSGID\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.SystemCallArchitectures\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#bef32d2c\"}, \"service.SystemCallFilter\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#1a0f812c\"}, \"service.TimeoutStartSec\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#d7998705\"}, \"service.TimeoutStopSec\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#2e9369c8\"}, \"service.UMask\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#ddfcd6f7\"}, \"settings.auto-compaction-mode\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#a8f9b083\"}, \"settings.auto-compaction-retention\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"1h\"}, \"settings.experimental-compact-hash-check-enabled\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"true\"}, \"settings.experimental-initial-corrupt-check\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"true\"}, \"settings.log-outputs\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#7e6b710b\"}, \"settings.logger\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b4c5ae2a\"}, \"settings.pre-vote\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"true\"}, \"settings.tls-min-version\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5243a51\"}, \"tls.clients\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"on\"}, \"tls.peers\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"on\"}, \"user\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"etcd\"}, \"version\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"3.5.16\"}}, \"shared\": null, \"store\": {\"directories\": {\"n1\": \"f2b0b8e40246b291\"}, \"number\": 1, \"parts\": {\"cas\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"b1614ad4d9249ec647322cd7bfa9b1f0\"}, \"clients\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}, \"nodes\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"a3d463eb0586ecf2ad5a5809abbe73d8\"}, \"passwords\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}, \"revocations\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}, \"secrets\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}}}, \"token\": \"9e255ef6a5bf9a0d24e0a78e144dce1e\"}",
       "agreement": {
        "verdict": "not-compared",
        "members": [
         "n1"
        ],
        "others": [],
        "why": "n1 is the only member"
       }
      }
    backups/test-9225-1-20270110T042457Z.db.json: |
      {
       "format": 3,
       "name": "test-9225-1-20270110T042457Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "99ad0bca351f8296",
       "node": "n1",
       "member_id": "57843f89e1b2d862",
       "version": "3.5.16",
       "taken_at": "2027-01-10T04:24:57+00:00",
       "size": 20512,
       "sha256": "c0f50b9a578c718b2dfb3ee534e869f81fa21ee35ef7b51d1963e8df1ce54cde",
       "stored_size": 20512,
       "stored_sha256": "c0f50b9a578c718b2dfb3ee534e869f81fa21ee35ef7b51d1963e8df1ce54cde",
       "content": {
        "revision": 3,
        "compacted": 0,
        "keys": 2,
        "hash": "07f5c52b"
       },
       "drills": [
        {
         "at": "2027-01-10T04:24:59+00:00",
         "where": "laptop",
         "ok": true,
         "seconds": 1.423,
         "said": ""
        }
       ],
       "seconds": 0.167,
       "pki": "",
       "pki_sha256": "",
       "signature": "013dd54d02883cc688d3494458ed78e27e75dea32a50bba3055f6333ba208756773be9c8a7d9822453e37748de3f209c21da1131b0898176540a285dc1e8020e",
       "last_change": "{\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"cluster\": \"test-9225-1\", \"exposed\": [], \"format\": 1, \"inventory\": {\"nodes.n1\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"listed\"}, \"pki.key\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"ecdsa-p256\"}, \"ports.client\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"2379\"}, \"ports.peer\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"2380\"}, \"service.CapabilityBoundingSet\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#e3b0c442\"}, \"service.IOSchedulingClass\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#56809211\"}, \"service.IOSchedulingPriority\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#d4735e3a\"}, \"service.LimitNOFILE\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#0f255ec1\"}, \"service.LockPersonality\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.Nice\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#c171d4ec\"}, \"service.NoNewPrivileges\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.OOMScoreAdjust\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b71f2d0f\"}, \"service.PrivateDevices\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.PrivateTmp\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectClock\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectControlGroups\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectHome\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectHostname\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectKernelLogs\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectKernelModules\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectKernelTunables\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectSystem\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#3a3127f5\"}, \"service.Restart\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#ef1b7658\"}, \"service.RestartSec\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#93e3d8c5\"}, \"service.RestrictAddressFamilies\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#9488f4d3\"}, \"service.RestrictNamespaces\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.RestrictRealtime\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.RestrictSUIDSGID\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.SystemCallArchitectures\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#bef32d2c\"}, \"service.SystemCallFilter\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#1a0f812c\"}, \"service.TimeoutStartSec\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#d7998705\"}, \"service.TimeoutStopSec\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#2e9369c8\"}, \"service.UMask\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#ddfcd6f7\"}, \"settings.auto-compaction-mode\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#a8f9b083\"}, \"settings.auto-compaction-retention\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"1h\"}, \"settings.experimental-compact-hash-check-enabled\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"true\"}, \"settings.experimental-initial-corrupt-check\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"true\"}, \"settings.log-outputs\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#7e6b710b\"}, \"settings.logger\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b4c5ae2a\"}, \"settings.pre-vote\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"true\"}, \"settings.tls-min-version\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5243a51\"}, \"tls.clients\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"on\"}, \"tls.peers\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"on\"}, \"user\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"etcd\"}, \"version\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"3.5.16\"}}, \"shared\": null, \"store\": {\"directories\": {\"n1\": \"f2b0b8e40246b291\"}, \"number\": 1, \"parts\": {\"cas\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"b1614ad4d9249ec647322cd7bfa9b1f0\"}, \"clients\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}, \"nodes\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"a3d463eb0586ecf2ad5a5809abbe73d8\"}, \"passwords\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}, \"revocations\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}, \"secrets\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}}}, \"token\": \"9e255ef6a5bf9a0d24e0a78e144dce1e\"}",
       "agreement": {
        "verdict": "not-compared",
        "members": [
         "n1"
        ],
        "others": [],
        "why": "n1 is the only member"
       }
      }
    backups/test-9225-1-20270110T042501Z.db.json: |
      {
       "format": 4,
       "name": "test-9225-1-20270110T042501Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "99ad0bca351f8296",
       "node": "n1",
       "member_id": "57843f89e1b2d862",
       "version": "3.5.16",
       "taken_at": "2027-01-10T04:25:01+00:00",
       "size": 20512,
       "sha256": "961d94d18f5206291c63fba53159835d2af22aee74a340b13c649abf1bf9b320",
       "stored_size": 20512,
       "stored_sha256": "961d94d18f5206291c63fba53159835d2af22aee74a340b13c649abf1bf9b320",
       "content": null,
       "drills": [],
       "seconds": 0.197,
       "pki": "",
       "pki_sha256": "",
       "signature": "3b4cbdfee0b6b542f3f6ff21837057792069e6af2b69916a8015e622620089f12b60aec46b5073ad6e163a672d674e9265969e25f7af4672932ee9be86431408",
       "last_change": "{\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"cluster\": \"test-9225-1\", \"exposed\": [], \"format\": 1, \"inventory\": {\"nodes.n1\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"listed\"}, \"pki.key\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"ecdsa-p256\"}, \"ports.client\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"2379\"}, \"ports.peer\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"2380\"}, \"service.CapabilityBoundingSet\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#e3b0c442\"}, \"service.IOSchedulingClass\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#56809211\"}, \"service.IOSchedulingPriority\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#d4735e3a\"}, \"service.LimitNOFILE\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#0f255ec1\"}, \"service.LockPersonality\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.Nice\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#c171d4ec\"}, \"service.NoNewPrivileges\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.OOMScoreAdjust\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b71f2d0f\"}, \"service.PrivateDevices\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.PrivateTmp\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectClock\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectControlGroups\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectHome\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectHostname\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectKernelLogs\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectKernelModules\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectKernelTunables\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.ProtectSystem\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#3a3127f5\"}, \"service.Restart\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#ef1b7658\"}, \"service.RestartSec\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#93e3d8c5\"}, \"service.RestrictAddressFamilies\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#9488f4d3\"}, \"service.RestrictNamespaces\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.RestrictRealtime\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.RestrictSUIDSGID\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5bea41b\"}, \"service.SystemCallArchitectures\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#bef32d2c\"}, \"service.SystemCallFilter\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#1a0f812c\"}, \"service.TimeoutStartSec\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#d7998705\"}, \"service.TimeoutStopSec\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#2e9369c8\"}, \"service.UMask\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#ddfcd6f7\"}, \"settings.auto-compaction-mode\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#a8f9b083\"}, \"settings.auto-compaction-retention\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"1h\"}, \"settings.experimental-compact-hash-check-enabled\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"true\"}, \"settings.experimental-initial-corrupt-check\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"true\"}, \"settings.log-outputs\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#7e6b710b\"}, \"settings.logger\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b4c5ae2a\"}, \"settings.pre-vote\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"true\"}, \"settings.tls-min-version\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"#b5243a51\"}, \"tls.clients\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"on\"}, \"tls.peers\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"on\"}, \"user\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"etcd\"}, \"version\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"3.5.16\"}}, \"shared\": null, \"store\": {\"directories\": {\"n1\": \"f2b0b8e40246b291\"}, \"number\": 1, \"parts\": {\"cas\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"b1614ad4d9249ec647322cd7bfa9b1f0\"}, \"clients\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}, \"nodes\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"a3d463eb0586ecf2ad5a5809abbe73d8\"}, \"passwords\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}, \"revocations\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}, \"secrets\": {\"by\": {\"at\": \"2027-01-10T04:24:45Z\", \"run\": \"20270110T042443-d270c6\", \"task\": \"deploy\", \"who\": \"root@vm\"}, \"value\": \"e3b0c44298fc1c149afbf4c8996fb924\"}}}, \"token\": \"9e255ef6a5bf9a0d24e0a78e144dce1e\"}",
       "counted": {
        "revision": 4,
        "keys": 3
       },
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
      {"run": "20270110T042443-d270c6", "at": "2027-01-10T04:24:43.987+00:00", "event": "start", "task": "deploy", "cluster": "test-9225-1", "who": "root@vm", "pid": 18815, "arguments": {"yes": true, "dry_run": false, "confirm": true}, "clock": 12975.601, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042443-d270c6", "at": "2027-01-10T04:24:46.031+00:00", "event": "plan", "title": "deploy test-9225-1: etcd 3.5.16 on 1 node", "changes": 4, "stages": [{"title": "Install on all hosts", "kind": "other", "steps": [{"host": "n1", "step": "create system user etcd"}, {"host": "n1", "step": "write /etc/etcd/etcdctl.env, /usr/local/bin/etcdctl.sh, /etc/etcd/pki/f2b0b8e40246b291/ca.crt and 16 more"}, {"host": "n1", "step": "write /etc/systemd/system/etcd.service"}]}, {"title": "Start all members together", "kind": "other", "steps": [{"host": "n1", "step": "start etcd"}]}]}
      {"run": "20270110T042443-d270c6", "at": "2027-01-10T04:24:46.084+00:00", "event": "stage", "number": 1, "total": 2, "title": "Install on all hosts", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042443-d270c6", "at": "2027-01-10T04:24:46.085+00:00", "event": "step", "host": "n1", "step": "create system user etcd"}
      {"run": "20270110T042443-d270c6", "at": "2027-01-10T04:24:46.170+00:00", "event": "done", "host": "n1", "step": "create system user etcd", "seconds": 0.083}
      {"run": "20270110T042443-d270c6", "at": "2027-01-10T04:24:46.175+00:00", "event": "step", "host": "n1", "step": "write /etc/etcd/etcdctl.env, /usr/local/bin/etcdctl.sh, /etc/etcd/pki/f2b0b8e40246b291/ca.crt and 16 more"}
      {"run": "20270110T042443-d270c6", "at": "2027-01-10T04:24:46.276+00:00", "event": "done", "host": "n1", "step": "write /etc/etcd/etcdctl.env, /usr/local/bin/etcdctl.sh, /etc/etcd/pki/f2b0b8e40246b291/ca.crt and 16 more", "seconds": 0.101}
      {"run": "20270110T042443-d270c6", "at": "2027-01-10T04:24:46.277+00:00", "event": "step", "host": "n1", "step": "write /etc/systemd/system/etcd.service"}
      {"run": "20270110T042443-d270c6", "at": "2027-01-10T04:24:46.489+00:00", "event": "done", "host": "n1", "step": "write /etc/systemd/system/etcd.service", "seconds": 0.212}
      {"run": "20270110T042443-d270c6", "at": "2027-01-10T04:24:46.490+00:00", "event": "stage", "number": 2, "total": 2, "title": "Start all members together", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042443-d270c6", "at": "2027-01-10T04:24:46.691+00:00", "event": "step", "host": "n1", "step": "start etcd"}
      {"run": "20270110T042443-d270c6", "at": "2027-01-10T04:24:48.353+00:00", "event": "done", "host": "n1", "step": "start etcd", "seconds": 1.658}
      {"run": "20270110T042443-d270c6", "at": "2027-01-10T04:24:49.518+00:00", "event": "saw", "runs": ["20270110T042443-d270c6"]}
      {"run": "20270110T042443-d270c6", "at": "2027-01-10T04:24:49.534+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042450-94f67e", "at": "2027-01-10T04:24:50.419+00:00", "event": "start", "task": "deploy", "cluster": "test-9225-1", "who": "root@vm", "pid": 20554, "arguments": {"yes": true, "dry_run": false, "confirm": true}, "clock": 12982.031, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042450-94f67e", "at": "2027-01-10T04:24:51.860+00:00", "event": "saw", "runs": ["20270110T042443-d270c6"]}
      {"run": "20270110T042450-94f67e", "at": "2027-01-10T04:24:51.866+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042452-efce7a", "at": "2027-01-10T04:24:52.922+00:00", "event": "start", "task": "backup", "cluster": "test-9225-1", "who": "root@vm", "pid": 20831, "arguments": {"node": "", "drill": true, "with_pki": false, "accept": false}, "clock": 12984.536, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042452-efce7a", "at": "2027-01-10T04:24:53.515+00:00", "event": "stage", "number": 1, "total": 4, "title": "Save a snapshot", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042452-efce7a", "at": "2027-01-10T04:24:53.519+00:00", "event": "step", "host": "n1", "step": "save a snapshot"}
      {"run": "20270110T042452-efce7a", "at": "2027-01-10T04:24:53.679+00:00", "event": "done", "host": "n1", "step": "save a snapshot", "seconds": 0.16}
      {"run": "20270110T042452-efce7a", "at": "2027-01-10T04:24:53.679+00:00", "event": "stage", "number": 2, "total": 4, "title": "Compare the members", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042452-efce7a", "at": "2027-01-10T04:24:53.680+00:00", "event": "step", "host": "laptop", "step": "compare the members"}
      {"run": "20270110T042452-efce7a", "at": "2027-01-10T04:24:53.681+00:00", "event": "done", "host": "laptop", "step": "compare the members", "seconds": 0.0}
      {"run": "20270110T042452-efce7a", "at": "2027-01-10T04:24:53.721+00:00", "event": "stage", "number": 3, "total": 4, "title": "Test restore and compare", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042452-efce7a", "at": "2027-01-10T04:24:53.723+00:00", "event": "step", "host": "laptop", "step": "test restore and compare"}
      {"run": "20270110T042452-efce7a", "at": "2027-01-10T04:24:55.136+00:00", "event": "done", "host": "laptop", "step": "test restore and compare", "seconds": 1.412}
      {"run": "20270110T042452-efce7a", "at": "2027-01-10T04:24:55.160+00:00", "event": "backup", "name": "test-9225-1-20270110T042453Z.db", "sha256": "7e67b931164cf6dd71d03621f5d2154ea105c86c5700605062cf2d4de55f06bc", "manifest": "97d5ae2cd10b0ad0aa6d22efa25100e762d621d22929b7d91783df02ef930bf9"}
      {"run": "20270110T042452-efce7a", "at": "2027-01-10T04:24:55.229+00:00", "event": "stage", "number": 4, "total": 4, "title": "Store the backup", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042452-efce7a", "at": "2027-01-10T04:24:55.237+00:00", "event": "step", "host": "laptop", "step": "store the backup"}
      {"run": "20270110T042452-efce7a", "at": "2027-01-10T04:24:55.314+00:00", "event": "done", "host": "laptop", "step": "store the backup", "seconds": 0.058}
      {"run": "20270110T042452-efce7a", "at": "2027-01-10T04:24:55.315+00:00", "event": "baseline", "cluster_id": "99ad0bca351f8296", "revision": 2, "name": "test-9225-1-20270110T042453Z.db", "accepted": true, "fell_from": 0}
      {"run": "20270110T042452-efce7a", "at": "2027-01-10T04:24:55.324+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042456-83f140", "at": "2027-01-10T04:24:56.402+00:00", "event": "start", "task": "backup", "cluster": "test-9225-1", "who": "root@vm", "pid": 21332, "arguments": {"node": "", "drill": true, "with_pki": false, "accept": false}, "clock": 12988.015, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042456-83f140", "at": "2027-01-10T04:24:57.123+00:00", "event": "stage", "number": 1, "total": 4, "title": "Save a snapshot", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042456-83f140", "at": "2027-01-10T04:24:57.124+00:00", "event": "step", "host": "n1", "step": "save a snapshot"}
      {"run": "20270110T042456-83f140", "at": "2027-01-10T04:24:57.287+00:00", "event": "done", "host": "n1", "step": "save a snapshot", "seconds": 0.162}
      {"run": "20270110T042456-83f140", "at": "2027-01-10T04:24:57.287+00:00", "event": "stage", "number": 2, "total": 4, "title": "Compare the members", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042456-83f140", "at": "2027-01-10T04:24:57.288+00:00", "event": "step", "host": "laptop", "step": "compare the members"}
      {"run": "20270110T042456-83f140", "at": "2027-01-10T04:24:57.289+00:00", "event": "done", "host": "laptop", "step": "compare the members", "seconds": 0.0}
      {"run": "20270110T042456-83f140", "at": "2027-01-10T04:24:57.337+00:00", "event": "stage", "number": 3, "total": 4, "title": "Test restore and compare", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042456-83f140", "at": "2027-01-10T04:24:57.344+00:00", "event": "step", "host": "laptop", "step": "test restore and compare"}
      {"run": "20270110T042456-83f140", "at": "2027-01-10T04:24:59.232+00:00", "event": "done", "host": "laptop", "step": "test restore and compare", "seconds": 1.887}
      {"run": "20270110T042456-83f140", "at": "2027-01-10T04:24:59.233+00:00", "event": "backup", "name": "test-9225-1-20270110T042457Z.db", "sha256": "c0f50b9a578c718b2dfb3ee534e869f81fa21ee35ef7b51d1963e8df1ce54cde", "manifest": "368041dd48bd6c25faa6e181496e72c2480a58f34ba122b304a8f2e3f562eb7a"}
      {"run": "20270110T042456-83f140", "at": "2027-01-10T04:24:59.238+00:00", "event": "stage", "number": 4, "total": 4, "title": "Store the backup", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042456-83f140", "at": "2027-01-10T04:24:59.239+00:00", "event": "step", "host": "laptop", "step": "store the backup"}
      {"run": "20270110T042456-83f140", "at": "2027-01-10T04:24:59.247+00:00", "event": "done", "host": "laptop", "step": "store the backup", "seconds": 0.008}
      {"run": "20270110T042456-83f140", "at": "2027-01-10T04:24:59.247+00:00", "event": "baseline", "cluster_id": "99ad0bca351f8296", "revision": 3, "name": "test-9225-1-20270110T042457Z.db", "accepted": true, "fell_from": 0}
      {"run": "20270110T042456-83f140", "at": "2027-01-10T04:24:59.259+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042500-85f3ec", "at": "2027-01-10T04:25:00.476+00:00", "event": "start", "task": "backup", "cluster": "test-9225-1", "who": "root@vm", "pid": 22950, "arguments": {"node": "", "drill": false, "with_pki": false, "accept": false}, "clock": 12992.089, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042500-85f3ec", "at": "2027-01-10T04:25:01.207+00:00", "event": "stage", "number": 1, "total": 3, "title": "Save a snapshot", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042500-85f3ec", "at": "2027-01-10T04:25:01.208+00:00", "event": "step", "host": "n1", "step": "save a snapshot"}
      {"run": "20270110T042500-85f3ec", "at": "2027-01-10T04:25:01.401+00:00", "event": "done", "host": "n1", "step": "save a snapshot", "seconds": 0.19}
      {"run": "20270110T042500-85f3ec", "at": "2027-01-10T04:25:01.401+00:00", "event": "stage", "number": 2, "total": 3, "title": "Compare the members", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042500-85f3ec", "at": "2027-01-10T04:25:01.403+00:00", "event": "step", "host": "laptop", "step": "compare the members"}
      {"run": "20270110T042500-85f3ec", "at": "2027-01-10T04:25:01.403+00:00", "event": "done", "host": "laptop", "step": "compare the members", "seconds": 0.0}
      {"run": "20270110T042500-85f3ec", "at": "2027-01-10T04:25:01.413+00:00", "event": "backup", "name": "test-9225-1-20270110T042501Z.db", "sha256": "961d94d18f5206291c63fba53159835d2af22aee74a340b13c649abf1bf9b320", "manifest": "a5478d2ead65586516a45971c960065102308e0508f10c12f182f5abf00003c5"}
      {"run": "20270110T042500-85f3ec", "at": "2027-01-10T04:25:01.417+00:00", "event": "stage", "number": 3, "total": 3, "title": "Store the backup", "hosts": ["laptop"], "kind": "other"}
      {"run": "20270110T042500-85f3ec", "at": "2027-01-10T04:25:01.419+00:00", "event": "step", "host": "laptop", "step": "store the backup"}
      {"run": "20270110T042500-85f3ec", "at": "2027-01-10T04:25:01.431+00:00", "event": "done", "host": "laptop", "step": "store the backup", "seconds": 0.012}
      {"run": "20270110T042500-85f3ec", "at": "2027-01-10T04:25:01.432+00:00", "event": "baseline", "cluster_id": "99ad0bca351f8296", "revision": 4, "name": "test-9225-1-20270110T042501Z.db", "accepted": true, "fell_from": 0}
      {"run": "20270110T042500-85f3ec", "at": "2027-01-10T04:25:01.439+00:00", "event": "end", "exit": 0}
      {"run": "20270110T042502-9a6a4d", "at": "2027-01-10T04:25:02.346+00:00", "event": "start", "task": "backup.schedule", "cluster": "test-9225-1", "who": "root@vm", "pid": 23856, "arguments": {"yes": true, "dry_run": false, "confirm": false, "every": "1d", "keep": 0, "days": 0, "max_size": "", "remove": false}, "clock": 12993.959, "boot": "d9aeb70a-37b5-4172-8475-3d4831d3137c"}
      {"run": "20270110T042502-9a6a4d", "at": "2027-01-10T04:25:03.066+00:00", "event": "plan", "title": "schedule backups of test-9225-1: one every 1d; each node keeps 14, for 30 days, up to 10 GiB", "changes": 3, "stages": [{"title": "Install the schedule", "kind": "other", "steps": [{"host": "n1", "step": "write /etc/etcd/backup.sh, /var/backups/etcd-test-9225-1"}, {"host": "n1", "step": "write etcd-backup.service and etcd-backup.timer, and start the timer"}]}, {"title": "Take a backup on the node whose turn it is", "kind": "other", "steps": [{"host": "n1", "step": "take a backup, if it is this node's turn"}]}]}
      {"run": "20270110T042502-9a6a4d", "at": "2027-01-10T04:25:03.145+00:00", "event": "stage", "number": 1, "total": 2, "title": "Install the schedule", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042502-9a6a4d", "at": "2027-01-10T04:25:03.146+00:00", "event": "step", "host": "n1", "step": "write /etc/etcd/backup.sh, /var/backups/etcd-test-9225-1"}
      {"run": "20270110T042502-9a6a4d", "at": "2027-01-10T04:25:03.243+00:00", "event": "done", "host": "n1", "step": "write /etc/etcd/backup.sh, /var/backups/etcd-test-9225-1", "seconds": 0.096}
      {"run": "20270110T042502-9a6a4d", "at": "2027-01-10T04:25:03.244+00:00", "event": "step", "host": "n1", "step": "write etcd-backup.service and etcd-backup.timer, and start the timer"}
      {"run": "20270110T042502-9a6a4d", "at": "2027-01-10T04:25:04.130+00:00", "event": "done", "host": "n1", "step": "write etcd-backup.service and etcd-backup.timer, and start the timer", "seconds": 0.882}
      {"run": "20270110T042502-9a6a4d", "at": "2027-01-10T04:25:04.131+00:00", "event": "stage", "number": 2, "total": 2, "title": "Take a backup on the node whose turn it is", "hosts": ["n1"], "kind": "other"}
      {"run": "20270110T042502-9a6a4d", "at": "2027-01-10T04:25:04.132+00:00", "event": "step", "host": "n1", "step": "take a backup, if it is this node's turn"}
      {"run": "20270110T042502-9a6a4d", "at": "2027-01-10T04:25:06.289+00:00", "event": "done", "host": "n1", "step": "take a backup, if it is this node's turn", "seconds": 2.156}
      {"run": "20270110T042502-9a6a4d", "at": "2027-01-10T04:25:06.289+00:00", "event": "said", "host": "n1", "text": "saved /var/backups/etcd-test-9225-1/test-9225-1-20270110T042504Z.db: 20512 bytes, revision 4, checksum ok"}
      {"run": "20270110T042502-9a6a4d", "at": "2027-01-10T04:25:06.999+00:00", "event": "saw", "runs": ["20270110T042443-d270c6"]}
      {"run": "20270110T042502-9a6a4d", "at": "2027-01-10T04:25:07.009+00:00", "event": "end", "exit": 0}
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
      f2b0b8e40246b291
      {"by": {"at": "2027-01-10T04:25:02Z", "run": "20270110T042502-9a6a4d", "task": "backup.schedule", "who": "root@vm"}, "cluster": "test-9225-1", "exposed": [], "format": 1, "inventory": {"nodes.n1": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "listed"}, "pki.key": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "ecdsa-p256"}, "ports.client": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "2379"}, "ports.peer": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "2380"}, "service.CapabilityBoundingSet": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#e3b0c442"}, "service.IOSchedulingClass": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#56809211"}, "service.IOSchedulingPriority": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#d4735e3a"}, "service.LimitNOFILE": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#0f255ec1"}, "service.LockPersonality": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.Nice": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#c171d4ec"}, "service.NoNewPrivileges": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.OOMScoreAdjust": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#b71f2d0f"}, "service.PrivateDevices": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.PrivateTmp": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.ProtectClock": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.ProtectControlGroups": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.ProtectHome": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.ProtectHostname": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.ProtectKernelLogs": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.ProtectKernelModules": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.ProtectKernelTunables": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.ProtectSystem": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#3a3127f5"}, "service.Restart": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#ef1b7658"}, "service.RestartSec": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#93e3d8c5"}, "service.RestrictAddressFamilies": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#9488f4d3"}, "service.RestrictNamespaces": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.RestrictRealtime": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.RestrictSUIDSGID": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#b5bea41b"}, "service.SystemCallArchitectures": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#bef32d2c"}, "service.SystemCallFilter": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#1a0f812c"}, "service.TimeoutStartSec": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#d7998705"}, "service.TimeoutStopSec": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#2e9369c8"}, "service.UMask": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#ddfcd6f7"}, "settings.auto-compaction-mode": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#a8f9b083"}, "settings.auto-compaction-retention": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "1h"}, "settings.experimental-compact-hash-check-enabled": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "true"}, "settings.experimental-initial-corrupt-check": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "true"}, "settings.log-outputs": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#7e6b710b"}, "settings.logger": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#b4c5ae2a"}, "settings.pre-vote": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "true"}, "settings.tls-min-version": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "#b5243a51"}, "tls.clients": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "on"}, "tls.peers": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "on"}, "user": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "etcd"}, "version": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "3.5.16"}}, "shared": null, "store": {"directories": {"n1": "f2b0b8e40246b291"}, "number": 1, "parts": {"cas": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "b1614ad4d9249ec647322cd7bfa9b1f0"}, "clients": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "e3b0c44298fc1c149afbf4c8996fb924"}, "nodes": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "a3d463eb0586ecf2ad5a5809abbe73d8"}, "passwords": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "e3b0c44298fc1c149afbf4c8996fb924"}, "revocations": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "e3b0c44298fc1c149afbf4c8996fb924"}, "secrets": {"by": {"at": "2027-01-10T04:24:45Z", "run": "20270110T042443-d270c6", "task": "deploy", "who": "root@vm"}, "value": "e3b0c44298fc1c149afbf4c8996fb924"}}}, "token": "9e255ef6a5bf9a0d24e0a78e144dce1e"}
    etcd members: |
      {"header":{"cluster_id":11073520021876474518,"member_id":6306235239655200866,"raft_term":2},"members":[{"ID":6306235239655200866,"name":"n1","peerURLs":["https://10.232.101.11:2380"],"clientURLs":["https://10.232.101.11:2379"]}]}
timer:
  taken:
    n1:/var/backups/etcd-test-9225-1/test-9225-1-20270110T042504Z.db.json: |
      {
       "format": 4,
       "name": "test-9225-1-20270110T042504Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "99ad0bca351f8296",
       "node": "n1",
       "member_id": "57843f89e1b2d862",
       "version": "3.5.16",
       "taken_at": "2027-01-10T04:25:04+00:00",
       "size": 20512,
       "sha256": "4978a32a2cdd1d5c8afdc53ce1c27f286f2e447b7d420797709073a887bab104",
       "stored_size": 20512,
       "stored_sha256": "4978a32a2cdd1d5c8afdc53ce1c27f286f2e447b7d420797709073a887bab104",
       "content": null,
       "counted": {"revision": 4, "keys": 3},
       "drills": [],
       "seconds": 1.0
      }
    n1:/var/backups/etcd-test-9225-1/test-9225-1-20270110T042507Z.db.json: |
      {
       "format": 4,
       "name": "test-9225-1-20270110T042507Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "99ad0bca351f8296",
       "node": "n1",
       "member_id": "57843f89e1b2d862",
       "version": "3.5.16",
       "taken_at": "2027-01-10T04:25:07+00:00",
       "size": 20512,
       "sha256": "5dd6255305bcb83ce26307f2cb9c57b31fd8506d643b2a5f52a3ffa522411a26",
       "stored_size": 20512,
       "stored_sha256": "5dd6255305bcb83ce26307f2cb9c57b31fd8506d643b2a5f52a3ffa522411a26",
       "content": null,
       "counted": {"revision": 4, "keys": 3},
       "drills": [],
       "seconds": 1.0
      }
restore:
  killed:
    n1:/etc/etcd/before-restore: |
      20270110T042512 restore from=7e67b931164c:81158890ff4e8853
  given up: {}
  done:
    n1:/etc/etcd/before-restore: |
      20270110T042524 restore from=7e67b931164c:a3b55a73cff090d9 done
  undoing:
    n1:/etc/etcd/before-restore: |
      20270110T042524 restore undone=5c6450a86964d2d1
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
      [{"Endpoint":"https://10.232.101.11:2379","Status":{"header":{"cluster_id":3562958800952445172,"member_id":18351958988196261041,"revision":2,"raft_term":2},"version":"3.5.37","dbSize":20480,"leader":18351958988196261041,"raftIndex":6,"raftTerm":2,"raftAppliedIndex":6,"dbSizeInUse":16384}}]
  backed up:
    backups/test-9225-1-20270110T042851Z.db.json: |
      {
       "format": 3,
       "name": "test-9225-1-20270110T042851Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "31722c26f01f48f4",
       "node": "n1",
       "member_id": "feaf417787f9acb1",
       "version": "3.5.37",
       "taken_at": "2027-01-10T04:28:51+00:00",
       "size": 20512,
       "sha256": "dc0effe612b2eaccfd7e974be7fb187f1b98a0b95647a1a0c8a9895d80a514ee",
       "stored_size": 20512,
       "stored_sha256": "dc0effe612b2eaccfd7e974be7fb187f1b98a0b95647a1a0c8a9895d80a514ee",
       "content": {
        "revision": 2,
        "compacted": 0,
        "keys": 1,
        "hash": "c35adf0e"
       },
       "drills": [
        {
         "at": "2027-01-10T04:28:53+00:00",
         "where": "laptop",
         "ok": true,
         "seconds": 1.889,
         "said": ""
        }
       ],
       "seconds": 0.045,
       "pki": "",
       "pki_sha256": "",
       "signature": "89ae441f2d41544ea3b716a11750d175ac41ea991d4d96a7742265465ad14058b7659fc5a1b22f86fe7fa97610a3c3931f3fe4818040eb624dd58ccd20b68501",
       "agreement": {
        "verdict": "not-compared",
        "members": [
         "n1"
        ],
        "others": [],
        "why": "n1 is the only member"
       }
      }
    backups/test-9225-1-20270110T042857Z.db.json: |
      {
       "format": 4,
       "name": "test-9225-1-20270110T042857Z.db",
       "cluster": "test-9225-1",
       "cluster_id": "31722c26f01f48f4",
       "node": "n1",
       "member_id": "feaf417787f9acb1",
       "version": "3.5.37",
       "taken_at": "2027-01-10T04:28:57+00:00",
       "size": 20512,
       "sha256": "84e34751487e670ede3b2ca3830cf80ca929db927c0a5da261b40f4fb3c259ae",
       "stored_size": 20512,
       "stored_sha256": "84e34751487e670ede3b2ca3830cf80ca929db927c0a5da261b40f4fb3c259ae",
       "content": {
        "revision": 1,
        "compacted": 0,
        "keys": 0,
        "hash": "40a4756d"
       },
       "drills": [
        {
         "at": "2027-01-10T04:28:58+00:00",
         "where": "laptop",
         "ok": true,
         "seconds": 0.837,
         "said": ""
        }
       ],
       "seconds": 0.088,
       "pki": "",
       "pki_sha256": "",
       "signature": "b5e03da34929d4a6ade8cb622934b9258fce22a0515d7c34b310b58cf48e262171de196e04060899f21992910de0e6bb5b42a5869df279938f4a75e51a594c0d",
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
      [{"Endpoint":"https://10.232.101.11:2379","Status":{"header":{"cluster_id":3562958800952445172,"member_id":18351958988196261041,"revision":2,"raft_term":2},"version":"3.5.37","dbSize":20480,"leader":18351958988196261041,"raftIndex":6,"raftTerm":2,"raftAppliedIndex":6,"dbSizeInUse":16384}}]
  killed:
    n1:/var/lib/etcdctl-remote/restore-2379.unfinished: '{"task": "restore", "source": "dc0effe612b2", "stamp": "20270110T042905", "nodes": ["n1"], "ids": ["31722c26f01f48f4", "e28a9d22af80cee4"], "undoes": null, "peer_urls": {"n1": ["https://10.232.101.11:2380"]}, "renaming_back": false}'
  done:
    n1:/var/lib/etcdctl-remote/restore-2379.last: '{"task": "restore", "source": "dc0effe612b2", "stamp": "20270110T042905", "nodes": ["n1"], "ids": ["31722c26f01f48f4", "e28a9d22af80cee4", "db516dd63acceaeb"], "undoes": null, "peer_urls": {"n1": ["https://10.232.101.11:2380"]}, "renaming_back": false}'
    etcd status: |
      [{"Endpoint":"https://10.232.101.11:2379","Status":{"header":{"cluster_id":15803533334296718059,"member_id":18021951684641703927,"revision":1799555354000000,"raft_term":2},"version":"3.5.37","dbSize":20480,"leader":18021951684641703927,"raftIndex":4,"raftTerm":2,"raftAppliedIndex":4,"dbSizeInUse":16384}}]
  undoing:
    n1:/var/lib/etcdctl-remote/restore-2379.last: '{"task": "restore", "source": "dc0effe612b2", "stamp": "20270110T042905", "nodes": ["n1"], "ids": ["31722c26f01f48f4", "e28a9d22af80cee4", "db516dd63acceaeb"], "undoes": null, "peer_urls": {"n1": ["https://10.232.101.11:2380"]}, "renaming_back": false}'
    n1:/var/lib/etcdctl-remote/restore-2379.unfinished: '{"task": "restore --undo", "source": "moved-aside.20270110T042905", "stamp": "20270110T042905", "nodes": ["n1"], "ids": ["31722c26f01f48f4", "e28a9d22af80cee4", "db516dd63acceaeb", "35ee18cd4ce91fd7"], "undoes": "20270110T042905", "peer_urls": {"n1": ["https://10.232.101.11:2380"]}, "renaming_back": false}'
adoption: 0.4.0
members:
  replace-node:
    n3:/var/lib/etcdctl-remote/member-change: |
      replace-node n3 ef2f784d8893f4f8
    etcd members: |
      {"header":{"cluster_id":18290091988063348509,"member_id":11538881109169018226,"raft_term":3},"members":[{"ID":4108028258814450791,"name":"n2","peerURLs":["https://10.223.219.12:2380"],"clientURLs":["https://10.223.219.12:2379"]},{"ID":11538881109169018226,"name":"n1","peerURLs":["https://10.223.219.11:2380"],"clientURLs":["https://10.223.219.11:2379"]}]}
  add-node:
    etcd members: |
      {"header":{"cluster_id":18290091988063348509,"member_id":11538881109169018226,"raft_term":3},"members":[{"ID":2317858684246348620,"name":"n3","peerURLs":["https://10.223.219.13:2380"],"clientURLs":["https://10.223.219.13:2379"],"isLearner":true},{"ID":4108028258814450791,"name":"n2","peerURLs":["https://10.223.219.12:2380"],"clientURLs":["https://10.223.219.12:2379"]},{"ID":11538881109169018226,"name":"n1","peerURLs":["https://10.223.219.11:2380"],"clientURLs":["https://10.223.219.11:2379"]}]}
  remove-node:
    n2:/var/lib/etcdctl-remote/member-change: |
      remove-node n3 202ab0315a0ed34c
    etcd members: |
      {"header":{"cluster_id":18290091988063348509,"member_id":11538881109169018226,"raft_term":3},"members":[{"ID":4108028258814450791,"name":"n2","peerURLs":["https://10.223.219.12:2380"],"clientURLs":["https://10.223.219.12:2379"]},{"ID":11538881109169018226,"name":"n1","peerURLs":["https://10.223.219.11:2380"],"clientURLs":["https://10.223.219.11:2379"]}]}
recover:
  killed:
    n1:/etc/etcd/before-restore: |
      20270110T044254 recover from=n1:170b258ea8129669
    n2:/etc/etcd/before-restore: |
      20270110T044254 recover from=n1:170b258ea8129669
    n3:/etc/etcd/before-restore: |
      20270110T044254 recover from=n1:170b258ea8129669
