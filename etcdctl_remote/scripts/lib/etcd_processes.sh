#!/bin/sh
# A function that finds the processes which may be etcd. k3s has etcd built in, and is called `exe` if it has a log file.

# $1 a function, which is called with the id of each
each_etcd_process() {
  for process in /proc/[0-9]*; do
    process_name=
    read -r process_name 2>/dev/null <"$process/comm"
    case $process_name in
      etcd* | k3s* | exe) "$1" "${process#/proc/}" ;;
    esac
  done
}
