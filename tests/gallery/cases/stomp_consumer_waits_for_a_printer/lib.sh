# Helpers of this case.
await() { local end=$((SECONDS + $1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { "$@"; return; }; sleep 0.3; done; }
# unit NAME COMMAND [SETTING...] installs, enables and starts a service.
unit() {
  local name=$1 command=$2; shift 2
  { printf '[Unit]\nDescription=%s\n[Service]\nExecStart=%s\n' "$name" "$command"; printf '%s\n' "$@" '[Install]' 'WantedBy=multi-user.target'; } > "/etc/systemd/system/$name.service"
  systemctl daemon-reload; systemctl enable --quiet --now "$name"
}
get() { curl --fail --silent --show-error --max-time 3 "$@"; }
remember() { systemctl show --property=InvocationID --value "$1" > "/var/lib/.case-$1"; }
same() { systemctl is-active --quiet "$1" && [ "$(systemctl show --property=InvocationID --value "$1")" = "$(cat "/var/lib/.case-$1")" ]; }
sql() { runuser -u postgres -- psql -qXAt --set=ON_ERROR_STOP=1 "$@"; }
