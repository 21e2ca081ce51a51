# Tab completion for etcdctl-remote. The program lists the words, or `<files>`.
_etcdctl_remote() {
  mapfile -t COMPREPLY < <(ETCDCTLREMOTE_COMPLETE=1 etcdctl-remote "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null)
  if [ "${COMPREPLY[*]}" = '<files>' ]; then COMPREPLY=(); compopt -o default; fi
}
complete -F _etcdctl_remote etcdctl-remote
