#!/bin/sh
# A function that reads where the running member listens: a new address or port counts only from its restart on.

# $1 its process id, or 0; $2 the fallback URL. Sets `flags` to its command line, one word a line, and `endpoint` to the
# URL to ask: its first client URL or, if the host has lost that address, its last, the loopback.
# An intruder in etcd could forge the line, and must not get what etcdctl sends: so http counts only at the fallback's own
# address, or if that is http too. If the line has a second name of the directory `$data`, by a link or a bind mount,
# `flags` has `$data`.
where_it_listens() {
  flags=''
  [ "${1:-0}" = 0 ] || flags=$(tr '\0' '\n' 2>/dev/null <"/proc/$1/cmdline")
  used_data=${flags#*"$nl"--data-dir=}
  used_data=${used_data%%"$nl"*}
  [ ! "$used_data" -ef "${data-}" ] || flags=${flags%%"$nl"--data-dir=*}$nl--data-dir=$data${flags#*"$nl--data-dir=$used_data"}
  urls=${flags#*"$nl"--listen-client-urls=}
  urls=${urls%%"$nl"*}
  first_url "$urls" "$2"
  case $urls in
    http*://*,*) has_address "$endpoint" || endpoint=${urls##*,} ;;
  esac
  case $endpoint in
    https://* | "http://${2#*://}") ;;
    "${2%%://*}"://*) ;;
    *) endpoint=$2 ;;
  esac
}

# $1 URLs with commas between them, $2 a URL of this host. Sets `endpoint` to the first of $1; if that one listens
# everywhere, with the address of $2.
first_url() {
  endpoint=${1%%,*}
  address=${2#*://}
  case $endpoint in
    *://0.0.0.0:* | *://\[::\]:*) endpoint=${endpoint%%://*}://${address%:*}:${endpoint##*:} ;;
  esac
}

# $1 a URL. Where `ip` cannot tell, the host has its address.
has_address() {
  address=${1#*://}
  address=${address%:*}
  address=${address#[}
  address=${address%]}
  [ -n "$(ip -o addr show to "$address" 2>&1)" ]
}

nl='
'
