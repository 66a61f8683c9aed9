
await() { local end=$((SECONDS + ${T:-25})); until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*"; return 1; }; sleep 0.2; done; }
fails() { ! "$@"; }
unit() { local n=$1; shift; { printf '[Unit]\nDescription=%s\n[Service]\n' "$n"; printf '%s\n' "$@"; printf '[Install]\nWantedBy=multi-user.target\n'; } > /etc/systemd/system/$n.service; systemctl daemon-reload; }
up() { systemctl enable --quiet --now "$@"; }
script() { mkdir -p "$(dirname "$1")"; { echo '#!/bin/bash'; cat; } > "$1"; chmod 755 "$1"; }
pid() { systemctl show -p MainPID --value "$1"; }
pg() { local p=$1; shift; runuser -u postgres -- psql -XqAt -v ON_ERROR_STOP=1 -p $p "$@"; }
vol() { mkdir -p "$1"; mount -t tmpfs -o "$2,mode=755" data "$1"; }
