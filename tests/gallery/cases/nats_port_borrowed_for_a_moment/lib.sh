# Small helpers of this case.
await() { for _ in $(seq 240); do "$@" >/dev/null 2>&1 && return 0; sleep 0.25; done; "$@"; }
unit() { printf '[Unit]\nDescription=%s\n[Service]\nExecStart=%s\n%b\n[Install]\nWantedBy=multi-user.target\n' "$1" "$2" "${3:-}" > "/etc/systemd/system/$1.service"; systemctl daemon-reload; systemctl enable --quiet --now "$1"; }
job() { printf '[Unit]\nDescription=%s\n[Service]\nType=oneshot\nExecStart=%s\n' "$1" "$2" > "/etc/systemd/system/$1.service"; printf '[Timer]\nOnCalendar=%s\n[Install]\nWantedBy=timers.target\n' "$3" > "/etc/systemd/system/$1.timer"; systemctl daemon-reload; systemctl enable --quiet --now "$1.timer"; }
get() { curl --fail --silent --show-error --max-time 3 "$@"; }
disk() { mkdir -p "$1"; mount -t tmpfs -o "mode=755,$2" tmpfs "$1"; }
pid() { systemctl show --property=MainPID --value "$1"; }
note() { pid "$1" > "/run/case-$1.was"; }
same() { [ "$(pid "$1")" = "$(cat "/run/case-$1.was")" ]; }
sql() { runuser -u postgres -- psql -XqAt -v ON_ERROR_STOP=1 "$@"; }
