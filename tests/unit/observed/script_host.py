"""A node and a stand-in for its systemctl, to run the observing script on this machine."""

from etcdctl_remote.desired.inventory.model import NodeSpec

NODE = NodeSpec("n1", "h1", address="10.0.0.1")
SYSTEMCTL = r"""#!/bin/sh
printf '%s\n' MainPID=0 Result=success ActiveState=inactive SubState=dead FragmentPath= UnitFileState= \
  NeedDaemonReload=no "DropInPaths=$(echo "${0%/bin/*}"/*.conf)"
"""
