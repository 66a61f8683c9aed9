# Helpers of this case's scripts.
# await COMMAND...: tries until it succeeds, for a minute at most.
await() { local end=$((SECONDS + 60)); until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "gave up on: $*"; "$@"; return; }; sleep 0.3; done; }
# unit NAME COMMAND [LINE...]: writes a service and enables it.
unit() {
  local name=$1 command=$2; shift 2
  { printf '[Unit]\nDescription=%s\n[Service]\nExecStart=%s\n' "$name" "$command"; printf '%s\n' "$@"; printf '[Install]\nWantedBy=multi-user.target\n'; } > "/etc/systemd/system/$name.service"
  systemctl daemon-reload; systemctl enable --quiet "$name"
}
pid() { systemctl show --property=MainPID --value "$1"; }
# remember UNIT, and later same UNIT: it is still the process that it was.
remember() { pid "$1" > "/var/lib/first-pid-$1"; }
same() { [ "$(pid "$1")" != 0 ] && [ "$(pid "$1")" = "$(cat "/var/lib/first-pid-$1")" ]; }
# put FILE...: installs programs of the case.
put() { local f; for f; do install -m 755 "/case/$f" "/usr/local/bin/$f"; done; }
get() { curl --fail --silent --show-error --max-time 4 "$@"; }
