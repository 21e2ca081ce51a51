# Your hosts, for `deploy`. `help every-key` shows all other keys.
cluster: prod  # cannot be changed later
version: "3.7.5"  # the default (3.7.5) is only for a new cluster
nodes:  # each member's name, and its host's address
  n1: 192.0.2.101
  n2: 192.0.2.102
  n3: 192.0.2.103
# ssh:  # needed only if `ssh ADDRESS` does not log in
#   user: ops  # root, or a user with sudo
backup:
  schedule: 6h  # the hosts take a backup this often
