#!/bin/sh
# In the place of etcd in a copy of its unit: run etcd twice with the flags, variables and config file that it would get.
# The last line printed is `@@` and the exit code.
# Arguments: $1 the trial's directory, whose `config` is empty or has one setting a line; $2 etcd; then its flags.
# Writes: `work` in that directory.
#
# The first run gets an impossible data directory, so it checks its settings and exits before it listens. The second is
# a new cluster of one on other ports, and also loads its certificates.

# $1 an exit code, $2 the reason
end() {
  printf '%s\n@@%s\n' "$2" "$1"
  exit 0
}

variable_of() {
  printf 'ETCD_%s' "$1" | tr a-z- A-Z_
}

is_flag() {
  case $words in
    *" -$1"[=\ ]* | *" --$1"[=\ ]*) return 0 ;;
  esac
  return 1
}

value_of() {
  if [ -s "$config" ]; then
    sed -n "s/^$1: *//p" "$config" | tail -n 1 | tr -d "\"'"
  elif is_flag "$1"; then
    printf '%s\n' "$words" | sed -E "s/ --?$1 (-|\$)/ --$1=true \\1/; s/.* --?$1[= ]([^ ]*).*/\\1/"
  else
    printenv "$(variable_of "$1")"
  fi
}

# $1 a setting, $2 its value, $3 its form in a config file if that differs. It is changed where it is given, so that no
# conflict of a variable with a flag is made or hidden. Of two flags or keys, the last one counts.
override() {
  if [ -s "$config" ]; then
    printf '%s: %s\n' "$1" "${3:-$2}" >>"$config"
  elif is_flag "$1"; then
    added_flags="$added_flags --$1=$2"
  else
    export "$(variable_of "$1")=$2"
  fi
}

override_if_set() {
  [ -z "$(value_of "$1")" ] || override "$@"
}

# $1 a setting with URLs, $2 a loopback address. Prints a URL with a port that the kernel chooses.
spare_url() {
  case $(value_of "$1") in
    *https://*) echo "https://$2:0" ;;
    *) echo "http://$2:0" ;;
  esac
}

# Any other config file would make etcd ignore the overrides.
use_copy_of_config() {
  cat "$trial/config" >"$config" || end 1 "the trial has no room"
  if [ -s "$config" ] && is_flag config-file; then
    added_flags=--config-file=$config
  elif [ -s "$config" ]; then
    export ETCD_CONFIG_FILE="$config"
  elif [ -n "$(value_of config-file)" ]; then
    end 1 "it would get a config file that the member does not use now"
  fi
}

log_to_stderr() {
  for file in $(value_of log-outputs | tr '[], ' '[\n*]' | grep '^/'); do
    [ -d "${file%/*}/" ] || end 1 "log-outputs has $file, whose directory does not exist"
  done
  override log-outputs stderr '[stderr]'
  override_if_set log-output default '[default]'
  override_if_set enable-log-rotation false
  [ "$(value_of log-format)" != console ] || override log-format json
}

require_own_addresses() {
  [ -s "$trial/addresses" ] || return 0
  for setting in listen-peer-urls listen-client-urls listen-metrics-urls; do
    for address in $(value_of "$setting" | grep -oE '//[0-9.]+:' | tr -d /: | grep -vE '^(0|127)[.]'); do
      grep -qwF "$address" "$trial/addresses" || end 1 "$setting has $address, which is no address of this host"
    done
  done
}

become_cluster_of_one() {
  peer=$(spare_url listen-peer-urls 127.0.0.1)
  client=$(spare_url listen-client-urls 127.0.0.2)
  override name trial
  override data-dir "$trial/work/data"
  override listen-peer-urls "$peer"
  override initial-advertise-peer-urls "$peer"
  override initial-cluster "trial=$peer"
  override initial-cluster-state new
  override listen-client-urls "$client"
  override advertise-client-urls "$client"
  override_if_set listen-client-http-urls "$(spare_url listen-client-http-urls 127.0.0.3)"
  override_if_set listen-metrics-urls "$(spare_url listen-metrics-urls 127.0.0.4)"
  override wal-dir ''
  for setting in discovery discovery-srv discovery-token discovery-endpoints; do
    override_if_set "$setting" ''
  done
  override heartbeat-interval 10
  override election-timeout 100
  override log-level info
}

# etcd 3.4 marks the level with a letter. Go's parser of flags prints a plain line.
print_cause() {
  grep -E -m 1 '"level":"(fatal|panic)"|failed to verify flags|error verifying flags| C [|] |^panic: ' "$log" ||
    grep -vE -m 1 '^[{[]|^raft| [DINW] [|] ' "$log" ||
    tail -n 1 "$log"
}

await_serving() {
  tries=300
  until grep -qE 'serving (insecure )?client (traffic|requests)' "$log"; do
    kill -0 "$etcd" 2>/dev/null || end 1 "$(print_cause)"
    [ $((tries -= 1)) -gt 0 ] || end 1 "a trial start did not serve within 30 s"
    sleep 0.1
  done
}

trial=$1
program=$(command -v "$2") || end 1 "$2 is missing or not executable"
shift 2
words=" $* "
added_flags=
config=$trial/work/config
log=$trial/work/log
[ "$(head -c 2 -- "$program")" != '#!' ] || end 84 "$program is a script"
use_copy_of_config
case $(value_of force-new-cluster) in
  1 | [tT]*) end 1 "force-new-cluster is set, which would eject all other members" ;;
esac
log_to_stderr
override data-dir /dev/null
# shellcheck disable=SC2086 # `$added_flags` is a list
"$program" "$@" $added_flags >"$log" 2>&1
grep -qE 'failed to list data directory|error listing data dir' "$log" || end 1 "$(print_cause)"
require_own_addresses
become_cluster_of_one
# shellcheck disable=SC2086
"$program" "$@" $added_flags >"$log" 2>&1 &
etcd=$!
trap 'kill -s KILL "$etcd" 2>/dev/null' EXIT
await_serving
end 0 ''
