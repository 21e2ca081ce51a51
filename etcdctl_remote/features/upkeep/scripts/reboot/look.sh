#!/bin/sh
# Print the id of this boot, whether the system asks for a reboot, and the file systems of etcd's data.
# Arguments: the directories of the data.
# Writes: nothing.
#
# A container shares the machine's boot id, so the start time of its first process is part of ours.

read -r boot </proc/sys/kernel/random/boot_id && read -r stat </proc/1/stat || exit 1
# shellcheck disable=SC2086 # it is split into its fields
echo "boot $boot $(set -- ${stat##*) } && echo "${20}")"
[ ! -e /run/reboot-required ] || echo needed
if [ $# != 0 ]; then
  stat -f -c 'filesystem %T' -- "$@" 2>/dev/null
  # It also exits 1 on an error, which costs a needless reboot at worst.
  if command -v needs-restarting >/dev/null; then
    needs-restarting -r >/dev/null 2>&1 || echo needed
  elif [ -d /var/lib/rpm ] && [ ! -d /var/lib/dpkg ]; then
    echo unknown
  fi
fi
case $(systemctl list-jobs --plain --no-legend etcd.service) in
  *waiting*) echo booting ;;
esac
