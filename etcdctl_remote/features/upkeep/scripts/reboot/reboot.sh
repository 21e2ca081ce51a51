#!/bin/sh
# Reboot the host, without waiting.
# Arguments: none.
# Writes: reboots.

exec systemctl --no-block reboot
