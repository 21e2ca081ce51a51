#!/bin/sh
# Have `uname -m` print $1.

printf '#!/bin/sh\n[ "$*" = -m ] && exec echo %s\nexec /usr/bin/uname "$@"\n' "$1" >/usr/local/bin/uname
chmod 755 /usr/local/bin/uname
