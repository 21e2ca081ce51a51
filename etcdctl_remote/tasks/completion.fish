# Tab completion for etcdctl-remote. The program lists the words, or `<files>`.
function __etcdctl_remote
  set -l word (commandline -ct)
  set -l found (ETCDCTLREMOTE_COMPLETE=1 etcdctl-remote (commandline -opc)[2..] "$word" 2>/dev/null)
  if test "$found" = '<files>'; __fish_complete_path "$word"; else; string join \n -- $found; end
end
complete -c etcdctl-remote -f -a '(__etcdctl_remote)'
