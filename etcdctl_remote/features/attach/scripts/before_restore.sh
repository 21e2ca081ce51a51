#!/bin/sh
# Print what a restore or a restart has to know about a member's surroundings, as lines of `key=base64`.
# Arguments: $1 the data directory, $2 etcd's user if known, $3 its unit or nothing, $4 its client port; $5 and $6 etcd's
# manifest and where that is while stopped; $7 and $8 the same for the API server; $9 the id of etcd's process, or 0; then
# files that etcd needs.
# Writes: nothing.

. lib/group_user.sh
. lib/say.sh

# kubelet reads every file whose name has no leading dot.
list_strays() {
  for file in "${etcd%/*}"/*; do
    [ -f "$file" ] || continue
    case $file in
      "$etcd") ls -d -- "$etcd_stopped" ;;
      "$api_server") ls -d -- "$api_server_stopped" ;;
      *.yaml | *.yml | *.json) grep -lE 'name"?: *"?(etcd|kube-apiserver)("|$)' -- "$file" ;;
      *) printf '%s\n' "$file" ;;
    esac
  done
}

# Prints the database that the process has open, if it still exists and is not the one in the data directory.
print_other_database() {
  descriptor=$(find "/proc/$pid/fd" -lname '*/member/snap/db' -print -quit)
  [ -z "$descriptor" ] || [ "$descriptor" -ef "$data/member/snap/db" ] || readlink "$descriptor"
}

print_owner() {
  data_user=$user
  if find_group_user "$data"; then
    echo "$group_user"
  else
    stat -L -c %u -- "$data"
  fi
}

exec 2>/dev/null
data=$1
user=${2:-$(stat -c %u -- "$data/member" || echo 0)}
service=$3
port=$4
etcd=$5
etcd_stopped=$6
api_server=$7
api_server_stopped=$8
pid=$9
print_other_database | say other_database
[ ! -d "$data/etcdctl-remote.restored/member" ] || echo yes | say prepared
print_owner | say owner
{ id -u -- "$user" || echo "$user"; } | say user
[ -z "$service" ] || systemctl show -p BoundBy --value -- "$service" | say bound
grep -lE -e "--etcd-servers=.*:$port([^0-9]|\$)" -- "$api_server" "$api_server_stopped" | say api_server
grep -lx kubelet /proc/[0-9]*/comm | say kubelet
list_strays | say strays
shift 9
for needed; do
  [ -s "$needed" ] || printf '%s\n' "$needed"
done | say missing
