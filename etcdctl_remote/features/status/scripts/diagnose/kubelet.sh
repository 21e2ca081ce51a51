#!/bin/sh
# Print how often kubelet has restarted etcd's pod, and the cgroup drivers of kubelet and containerd, as `key=value`.
# Arguments: none.
# Writes: nothing.
#
# What cannot be read stays empty.

# $1 a flag of kubelet
kubelet_flag() {
  tr '\0' ' ' <"/proc/$kubelet/cmdline" | sed -n "s/.* --$1[= ]\([^ ]*\).*/\1/p"
}

# kubelet names the log of each start after the number of restarts before it.
restarts() {
  # shellcheck disable=SC2012 # kubelet's names have no blanks
  ls -t /var/log/pods/kube-system_etcd-*/etcd/*.log | sed -n '1s|.*/\([0-9]*\)[.]log$|\1|p'
}

# A new kubelet asks a new runtime for the driver, and then ignores its own setting.
kubelet_driver() {
  if timeout 3 journalctl -q -b -o cat "_PID=$kubelet" | head -n 500 | grep -q 'cgroup driver setting received from the CRI'; then
    return
  fi
  kubelet_flag cgroup-driver | grep . || sed -n 's/^cgroupDriver: *"\{0,1\}\([a-z]*\).*/\1/p' "$(kubelet_flag config)"
}

containerd_driver() {
  systemctl is-active -q containerd.service || return
  settings=$(timeout 3 containerd config dump) || return
  case $settings in
    *'SystemdCgroup = true'*) echo systemd ;;
    *) echo cgroupfs ;;
  esac
}

exec 2>/dev/null
kubelet=$(systemctl show -p MainPID --value kubelet.service)
echo "restarts=$(restarts)"
echo "kubelet=$(kubelet_driver)"
echo "containerd=$(containerd_driver)"
