# Small helpers of this case.
soon() { local end=$((SECONDS + 90)); until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { "$@"; return; }; sleep 0.3; done; }
# unit NAME COMMAND [LINE...]: installs, enables and starts a service.
unit() { local n=$1 c=$2; shift 2
  { printf '[Unit]\nDescription=%s\n[Service]\nExecStart=%s\n' "$n" "$c"; printf '%s\n' "$@"; printf '[Install]\nWantedBy=multi-user.target\n'; } > "/etc/systemd/system/$n.service"
  systemctl daemon-reload; systemctl enable --quiet --now "$n"; }
# tool NAME: installs standard input as a script.
tool() { { printf '#!/usr/bin/env bash\nset -euo pipefail\n'; cat; } > "/usr/local/bin/$1"; chmod 755 "/usr/local/bin/$1"; }
pid() { systemctl show --property=MainPID --value "$1"; }
note() { pid "$1" > "/root/.pid-$1"; }
same() { [ "$(pid "$1")" = "$(cat "/root/.pid-$1")" ]; }
get() { curl --fail --silent --show-error --max-time 3 --output /dev/null "$@"; }
sql() { runuser -u postgres -- psql -qAtX --set=ON_ERROR_STOP=1 "$@"; }
