"""Whether a release on a host is as it was unpacked there. Only the shell that looks."""

UNPACKED = r"""
# $1 a program: whether it can be started at all
runs() { [ -s "$1" ] && [ -x "$1" ]; }
# $1 a release's directory: unpacked to its end, and its programs not changed since
unpacked() {
  [ -e "$1/.complete" ] && runs "$1/etcd" && runs "$1/etcdctl" &&
    [ ! "$1/etcd" -nt "$1/.complete" ] && [ ! "$1/etcdctl" -nt "$1/.complete" ]
}
"""
"""Shell functions. `deploy` unpacks a release anew that is not whole any more."""
