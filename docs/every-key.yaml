# An example with every key. A cluster needs only `cluster`, `version`, `nodes` and usually
# `ssh.user`; `etcdctl-remote init` writes those. `help inventory` lists the defaults.
#
# `etcdctl-remote init --schema` prints a JSON Schema for editors that use yaml-language-server.

cluster: demo                       # letters, digits, . _ -; cannot be changed later
version: "3.6.18"                   # the etcd version, in quotes

nodes:                              # by member name; use an odd number of nodes
  kube-node1: 192.0.2.101           # the short form: the address that etcd binds and advertises, or a DNS name

  kube-node2:                       # the long form
    address: 192.0.2.102            # IPv4 or IPv6
    advertise: 203.0.113.11         # the address or DNS name that others connect to (NAT)
    host: bastion-node2.example     # where SSH connects; may be an OpenSSH alias
    names: [etcd2.example.org]      # more names and addresses for this node's certificates
    settings:                       # overrides the cluster's settings
      log-level: debug
    ssh:                            # overrides the cluster's ssh, key by key
      port: 2222
    remove: false                   # true: `deploy` removes the member, and uninstalls it

  kube-node3:
    interface: wg0                  # take the address from this interface instead
    host: 192.0.2.103               # required with `interface`

# How to log in to the hosts. Keys that you leave out come from your OpenSSH configuration.
ssh:
  user: ops                         # root, or a user with sudo (a password is asked for once)
  port: 22
  key: ~/.ssh/id_ed25519            # ~ is your home; relative paths start at this file
  jump: [ops@bastion.example:22]    # jump hosts, first hop first, or `none`
  known_hosts: known_hosts          # unknown or changed host keys are refused, on jump hosts too
  host_keys: strict                 # or accept-new, which records the keys of new hosts
  timeout: 10                       # seconds to connect, and to log in

# Where etcd comes from. The archive is always verified, against `sha256` or else against the
# file SHA256SUMS beside it. Plain http needs `sha256`.
release:
  from: archive                     # or distribution: the hosts' apt mirror, without the keys below
  url: https://github.com/etcd-io/etcd/releases/download
  fetch: laptop                     # or hosts: each host downloads from `url` itself
  archive: releases/etcd-v{version}-linux-{arch}.tar.gz   # a local file instead of the download
  sha256:
    etcd-v3.6.18-linux-amd64.tar.gz: "0000000000000000000000000000000000000000000000000000000000000000"

# etcd's flags, without the dashes. If etcd renamed a flag, use either name. null gives etcd's own
# default. You cannot set names, URLs, certificates or initial-*.
settings:
  auto-compaction-mode: periodic
  auto-compaction-retention: 1h
  quota-backend-bytes: 8GiB         # or 8589934592; durations take a unit too: 250ms, 7d
  feature-gates: {CompactHashCheck: true, InitialCorruptCheck: true}

# Options for the unit's [Service] section. They override the hardened defaults. null removes a
# default; a list repeats the option. For anything else, use drop-ins in etcd.service.d/.
service:
  LimitNOFILE: 65536
  Nice: -10
  MemoryLow: 200M
  OOMScoreAdjust: null
  Environment: [GOMAXPROCS=4]

# Paths on the hosts. config, data and wal must be directories for etcd alone, and not under /run.
paths:
  bin: /usr/local/bin               # symbolic links into /opt/etcd/v3.6.18
  config: /etc/etcd                 # certificates and etcdctl.env
  data: /var/lib/etcd               # created with mode 0700 if missing
  wal: /var/lib/etcd-wal            # the write-ahead log on its own disk; default: inside data

ports:
  client: 2379
  peer: 2380
  metrics:                          # an extra port for /metrics and /health, or only its number.
    port: 2381                      # Default: only the client port
    tls: true                       # false: http, without a client certificate

# What etcd binds, if not the default. `address` is each node's own. An entry follows `tls` and
# `ports` unless it has its own scheme or port, such as http://127.0.0.1:4001.
listen:
  client: [address, 127.0.0.1]
  peer: [address]
  metrics: []                       # instead of ports.metrics, such as [http://127.0.0.1:2381]

# Only a cluster that was adopted without TLS can have it off: see docs/adoption.md.
tls: {clients: on, peers: on}

user: etcd                          # system user and group, created if missing

# The applications that use the cluster, and etcd's auth: see docs/clients.md.
auth: true                          # false turns it off; without this key it stays as it is
clients:
  pg:
    kind: patroni                   # or apiserver, prometheus, gateway; default: grpc
    hosts:                          # or a list of names; without hosts, a folder on this computer
      db1: {address: 192.0.2.121, host: db1.example, ssh: {port: 2222}}
    to: /etc/patroni/etcd           # default: /etc/etcd-clients/demo/pg
    group: postgres                 # may read the key and the password
    prefix: /service/               # or a list
    access: readwrite               # or read
    reload: systemctl reload patroni           # runs when its files changed, one host at a time
    ready: curl -sf localhost:8008/liveness    # must succeed before the next host
    remove: false                   # true: `deploy` ends its access, and removes its files

# Certificates. No host ever gets a CA key.
pki:
  peer_ca: separate                 # or same: one CA, so any client could act as a member
  key: ecdsa-p256                   # or ecdsa-p384, rsa-2048, rsa-3072, rsa-4096
  ca_days: 3650
  leaf_days: 365
  names: [etcd.example.org]         # for all server and peer certificates, e.g. a load balancer
  shared:                           # an encrypted copy of certs/, from which other folders catch up
    at: s3://ops/etcd/prod          # any kind of backup location, or a folder that you commit
    recipients: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p]   # or SSH public keys
    identity: ~/.ssh/id_ed25519
  ca_key:                           # how the CA keys are encrypted on this computer
    protect: age                    # or passphrase, or none (the default: unencrypted)
    recipients: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p]   # or SSH public keys
    identity: ~/.config/age/identity.txt   # the age identity or SSH private key that decrypts them
# With `protect: passphrase`, instead of `recipients` and `identity`:
#    passphrase: env:ETCD_CA_PASSPHRASE     # or fd:NUMBER; default: ask once per run
# Instead of `ca_key`, if an external CA signs:
#  external:
#    trust: etcd-root.crt            # the root CAs that clients and servers trust
#    peer_trust: etcd-peer-root.crt  # the same for peers; leave it out with `peer_ca: same`
#    folder: certs/demo/requests     # tasks write requests here; put the signed certificates beside them
# Instead of `folder`:
#    command: [./sign, --profile, etcd]   # reads a request, prints the certificate chain
#    peer_command: [./sign, --profile, etcd-peer]

# Where backups are stored, and which ones are kept.
backup:
  to:                               # one or more backup locations
    - backups                       # a folder beside this file
    - sftp://backup@nas.example/srv/etcd     # uses your OpenSSH configuration; /~/etcd is in the home directory
    - s3://my-bucket/etcd           # or gs://, az://; credentials come from the environment
    - s3://my-bucket/etcd?endpoint=https://minio.example:9000&region=eu-1   # S3-compatible storage
  encrypt: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p]   # or SSH public keys; default: unencrypted
  identity: ~/.config/age/identity.txt   # the key that decrypts them
  keep: {last: 7, hourly: 0, daily: 7, weekly: 5, monthly: 12}   # the last 7, one a day for 7 days, and so on; 0 turns one off
  with_pki: true                    # add the certificate store to every backup; needs `encrypt`
  max_age: 24h                      # age limit for the newest backup that passed a test restore
  schedule: {every: 6h, keep: 14, days: 30, max_size: 10G}   # the hosts' own backups; or only `6h`, or false
