#!/bin/sh
# Make 077 the umask of every login.

sed -i 's/^UMASK.*/UMASK 077/' /etc/login.defs
printf 'session optional pam_umask.so umask=0077\n' >>/etc/pam.d/sshd
printf 'Defaults umask=0077, umask_override\n' >/etc/sudoers.d/lab-umask
printf 'umask 077\n' | tee -a /etc/profile /etc/bash.bashrc /etc/csh.cshrc >/dev/null
