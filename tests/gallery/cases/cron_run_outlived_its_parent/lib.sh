# Helpers of this case's scripts.
soon() { local end=$((SECONDS + 80)); until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { "$@"; return; }; sleep 0.3; done; }
# unit NAME COMMAND [SETTING...]: installs, enables and starts a service.
unit() { local n=$1 x=$2; shift 2
  { printf '[Unit]\nDescription=%s\n[Service]\nExecStart=%s\n' "$n" "$x"; printf '%s\n' "$@" '[Install]' 'WantedBy=multi-user.target'; } > "/etc/systemd/system/$n.service"
  systemctl daemon-reload; systemctl enable --quiet --now "$n"; }
# app NAME [SETTING...]: installs the case's NAME.py as a service.
app() { local n=$1; shift; mkdir -p "/opt/$n"; cp /case/*.py "/opt/$n/"; unit "$n" "/usr/bin/python3 -u /opt/$n/$n.py" "$@"; }
pid() { systemctl show --property=MainPID --value "$1"; }
mark() { pid "$1" > "/var/lib/first-pid.$1"; }
same() { [ "$(pid "$1")" != 0 ] && [ "$(pid "$1")" = "$(cat "/var/lib/first-pid.$1")" ]; }
get() { curl --fail --silent --show-error --max-time 4 "$@"; }
pg() { runuser -u postgres -- psql -XqAt --set=ON_ERROR_STOP=1 "$@"; }
volume() { mkdir -p "$1"; mount -t tmpfs -o "$2,mode=755" tmpfs "$1"; }
