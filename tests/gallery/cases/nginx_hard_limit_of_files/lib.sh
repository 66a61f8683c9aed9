# Waits up to a minute until a command succeeds.
await() { local end=$((SECONDS + 60)); until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { "$@"; return; }; sleep 0.3; done; }
# Installs, enables and starts a service: name, command, further settings.
service() { local n=$1 x=$2; shift 2
  { printf '[Unit]\nDescription=%s\n[Service]\nExecStart=%s\n' "$n" "$x"; printf '%s\n' "$@" '[Install]' 'WantedBy=multi-user.target'; } > "/etc/systemd/system/$n.service"
  systemctl daemon-reload; systemctl enable --quiet --now "$n"; }
get() { curl --fail --silent --show-error --max-time 3 "$@"; }
pid() { systemctl show --property=MainPID --value "$1"; }
remember() { pid "$1" > "/root/.pid.$1"; }
same() { [ "$(pid "$1")" = "$(cat "/root/.pid.$1")" ]; }
pg() { runuser -u postgres -- psql -XqAt --set=ON_ERROR_STOP=1 "$@"; }
