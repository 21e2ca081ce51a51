# An example that shows every key. A cluster needs no more than `cluster`, `version`, `nodes` with
# one address each, and mostly `ssh.user`; `invoke init` writes that. Everything else is shown with
# its default, or with an example where there is none.
#
# Editors that speak to yaml-language-server check and complete it with the schema that
# `invoke init --schema` prints.

cluster: demo                       # letters, digits, . _ -; certificates and journal carry it
version: "3.6.14"                   # in quotes, or YAML makes a number of 3.10

nodes:                              # the members, by their etcd name; an odd count
  kube-node1: 172.27.129.105        # the short form: what etcd binds and advertises

  kube-node2:                       # the long form
    address: 172.27.129.111         # IPv4 or IPv6
    advertise: 203.0.113.11         # what others dial, if it differs (NAT); a DNS name is fine
    host: bastion-node2.example     # what SSH dials, if it differs; an OpenSSH alias is fine
    names: [etcd2.example.org]      # more names and addresses in this node's certificates
    settings:                       # over the cluster's settings
      log-level: debug
    ssh:                            # over the cluster's ssh, key by key
      port: 2222

  kube-node3:
    interface: wg0                  # take the address from this interface instead
    host: 172.27.129.112            # then SSH needs something to dial

# How hosts are reached. What is not said comes from your own OpenSSH configuration and agent.
ssh:
  user: ops                         # root, or a user with sudo (a password is asked for once)
  port: 22
  key: ~/.ssh/id_ed25519            # paths: ~ is your home, others start at this file
  jump: [ops@bastion.example:22]    # one hop or more, first hop first; none: no jump host
  known_hosts: known_hosts          # unknown or changed host keys are refused, on jump hosts too
  host_keys: strict                 # accept-new: remember the keys of new hosts
  timeout: 10                       # seconds for connecting, and for the login

# Where etcd comes from. The checksum is always verified: the one below, else SHA256SUMS beside
# the archive (over https, or lying beside a local file).
release:
  url: https://github.com/etcd-io/etcd/releases/download
  archive: releases/etcd-v{version}-linux-{arch}.tar.gz   # a local file instead of the download
  sha256:
    etcd-v3.6.14-linux-amd64.tar.gz: "0000000000000000000000000000000000000000000000000000000000000000"

# etcd's flags by name, without the dashes. A flag that etcd renamed may have either name.
# Names, URLs, certificates and initial-* are ours. null takes a default of ours back.
settings:
  auto-compaction-mode: periodic
  auto-compaction-retention: 1h
  quota-backend-bytes: 8589934592
  feature-gates: {CompactHashCheck: true, InitialCorruptCheck: true}

# Options of the unit's [Service] section, over the hardened defaults. null removes one, a list
# repeats it. For anything else, drop-ins in etcd.service.d/ are left alone.
service:
  LimitNOFILE: 65536
  Nice: -10
  MemoryLow: 200M
  OOMScoreAdjust: null
  Environment: [GOMAXPROCS=4]

# Where things live on a node. Directories of etcd's own, on a disk: the system's are refused, and /run.
paths:
  bin: /usr/local/bin               # symbolic links into /opt/etcd/v3.6.14
  config: /etc/etcd                 # certificates, etcdctl.env; a directory of etcd's own
  data: /var/lib/etcd               # 0700, created only if absent
  wal: /var/lib/etcd-wal            # the write-ahead log on a disk of its own; left out: below data

ports:
  client: 2379
  peer: 2380
  metrics: 2381                     # one more https port for /metrics and /health, client
                                    # certificate needed; left out: those are on the client port

user: etcd                          # system user and group, made if absent

# Certificates. A CA key never leaves this computer.
pki:
  peer_ca: separate                 # same: one CA, and every client could speak raft
  key: ecdsa-p256                   # ecdsa-p384, rsa-2048, rsa-3072, rsa-4096
  ca_days: 3650
  leaf_days: 365
  names: [etcd.example.org]         # in every server and peer certificate, a load balancer's
  ca_key:                           # how the CA keys lie on this computer
    protect: age                    # none: in the clear, for you alone; passphrase: asked for once a run
    recipients: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p]   # or SSH public keys
    identity: ~/.config/age/identity.txt   # what opens them: an age identity or an SSH private key
# Instead of the last two, with `protect: passphrase`:
#    passphrase: env:ETCD_CA_PASSPHRASE     # or fd:NUMBER; left out, it is asked for
# Instead of `ca_key`, where the CA keys are on another computer:
#  external:
#    trust: etcd-root.crt            # the root CA, or several, that clients and servers trust
#    peer_trust: etcd-peer-root.crt  # the same for peers; left out with `peer_ca: same`
#    folder: certs/demo/requests     # requests are written here, and taken when they lie here signed
# Instead of `folder`:
#    command: [./sign, --profile, etcd]   # a request on standard input, the chain on standard output
#    peer_command: [./sign, --profile, etcd-peer]

# Where backups of the cluster's data go, and which of them stay.
backup:
  to:                               # one place or several
    - backups                       # a folder, here beside this file
    - sftp://backup@nas.example/srv/etcd     # by your OpenSSH configuration, like the hosts; /~/etcd: below the home
    - s3://my-bucket/etcd           # gs://, az:// likewise; keys and tokens come from the environment
    - s3://my-bucket/etcd?endpoint=https://minio.example:9000&region=eu-1   # a store that is not Amazon's
  encrypt: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p]   # or SSH public keys; left out: in the clear
  identity: ~/.config/age/identity.txt   # what opens them
  keep: {last: 7, hourly: 0, daily: 7, weekly: 5, monthly: 12}   # the newest of each so many; 0 switches one off
  max_age: 24h                      # how old the newest drilled backup may be
