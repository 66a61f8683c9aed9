# Small helpers of this case.
await() { local end=$((SECONDS + $1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "gave up on: $*"; "$@"; return; }; sleep 0.3; done; }
fails() { if "$@"; then return 1; fi; }
get() { curl --fail --silent --show-error --max-time 3 "$@"; }
# unit NAME COMMAND [LINE...] installs, enables and starts a service.
unit() { local n=$1 c=$2; shift 2
  printf '%s\n' '[Unit]' "Description=$n" '[Service]' "ExecStart=$c" "$@" '[Install]' 'WantedBy=multi-user.target' > "/etc/systemd/system/$n.service"
  systemctl daemon-reload; systemctl enable --quiet --now "$n"; }
# app NAME [LINE...] runs NAME.py of the case as a service.
app() { local n=$1; shift; mkdir -p "/opt/$n"; cp /case/*.py "/opt/$n/"; unit "$n" "/usr/bin/python3 -u /opt/$n/$n.py" "$@"; }
plugin() { install -m 755 "/case/$1" "/usr/local/bin/$1"; }
pid() { systemctl show --property=MainPID --value "$1"; }
remember() { mkdir -p /var/lib/case; pid "$1" > "/var/lib/case/$1.pid"; }
same() { [ "$(pid "$1")" != 0 ] && [ "$(pid "$1")" = "$(cat "/var/lib/case/$1.pid")" ]; }
seal() { mkdir -p /var/lib/case; find "$@" -type f -exec sha256sum {} + >> /var/lib/case/sums; }
intact() { sha256sum --quiet --check /var/lib/case/sums; }
