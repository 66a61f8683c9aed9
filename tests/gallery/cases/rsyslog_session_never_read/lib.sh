# Helpers of this case.
# await SECONDS COMMAND...: until the command succeeds.
await() { local end=$((SECONDS + $1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "in vain: $*"; "$@"; return; }; sleep 0.3; done; }
fails() { ! "$@"; }
# service NAME COMMAND [LINE...]: installs, enables and starts a unit.
service() {
  local name=$1 command=$2; shift 2
  { printf '[Unit]\nDescription=%s\n[Service]\nExecStart=%s\nTimeoutStopSec=10\n' "$name" "$command"; printf '%s\n' "$@"
    printf '[Install]\nWantedBy=multi-user.target\n'; } > "/etc/systemd/system/$name.service"
  systemctl daemon-reload; systemctl enable --quiet --now "$name"
}
# job NAME COMMAND CALENDAR: installs a one-shot unit and its timer.
job() {
  printf '[Unit]\nDescription=%s\n[Service]\nType=oneshot\nExecStart=%s\n' "$1" "$2" > "/etc/systemd/system/$1.service"
  printf '[Timer]\nOnCalendar=%s\n[Install]\nWantedBy=timers.target\n' "$3" > "/etc/systemd/system/$1.timer"
  systemctl daemon-reload; systemctl enable --quiet --now "$1.timer"
}
program() { install -m 755 "/case/$1" /usr/local/bin/; }
pid() { systemctl show --property=MainPID --value "$1"; }
remember() { pid "$1" > "/run/first-pid-$1"; }
same() { [ "$(pid "$1")" = "$(cat "/run/first-pid-$1")" ]; }
get() { curl --fail --silent --show-error --max-time 3 "$@"; }
