#!/bin/sh
# Functions that read the log of a temporary etcd.

# From the file `log`: why etcd exited (a panic is followed by its stack), and whether it accepts our certificate.
# etcd 3.4 begins a fatal error with ` C | `. Reading a page beyond the end of a database is a `fault`.
exit_reason() {
  grep -s -e '"level":"\(fatal\|panic\)' -e '^panic: ' -e '^fatal error: ' -e '^[-0-9]* [:.0-9]* C | ' log || tail -n 5 log
}

rejection() {
  grep -sh -m 1 'certificate has expired' log said || grep -s -m 1 'rejected connection.*certificate' log
}
