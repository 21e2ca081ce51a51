#!/bin/sh
# Functions that read the log of a temporary etcd.

# Of the etcd that writes `log`: why it has ended (a panic has its stack behind it), and whether it takes our certificate.
# ` C | ` is how etcd 3.4 begins what ends it; a page beyond the end of a database is a `fault`.
fell() {
  grep -s -e '"level":"\(fatal\|panic\)' -e '^panic: ' -e '^fatal error: ' -e '^[-0-9]* [:.0-9]* C | ' log || tail -n 5 log
}
turned_away() {
  grep -sh -m 1 'certificate has expired' log said || grep -s -m 1 'rejected connection.*certificate' log
}
