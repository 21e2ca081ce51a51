#!/bin/sh
# Print the signs that Puppet or the like maintains this host's etcd: its services, and files that say so.
# Arguments: the files of etcd's unit and settings.
# Writes: nothing.

systemctl list-units --no-legend --plain --state=active --type=service,timer \
  'puppet.*' 'puppet-*' 'chef-client.*' 'cinc-client.*' 'salt-minion.*' 'cf-execd.*' 'ansible-pull.*' | sed 's/ .*//'
grep -lsiIE -D skip '^[[:space:]]*[#;].*\<(puppet|chef|salt|saltstack|cfengine)\>' -- "$@" /dev/null
grep -lsiE -D skip '^service\[etcd' /opt/puppetlabs/puppet/cache/state/resources.txt /var/cache/puppet/state/resources.txt
exit 0
