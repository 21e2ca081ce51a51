# Tab completion for etcdctl-remote. The program lists the words, or `<files>`.
_etcdctl_remote() {
  local -a found=(${(f)"$(ETCDCTLREMOTE_COMPLETE=1 etcdctl-remote "${(@Q)words[2,CURRENT]}" 2>/dev/null)"})
  if [[ $found == '<files>' ]]; then _files; else compadd -a found; fi
}
compdef _etcdctl_remote etcdctl-remote
