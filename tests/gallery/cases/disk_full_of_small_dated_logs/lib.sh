# Helpers of this case.
await() { for _ in $(seq 200); do "$@" >/dev/null 2>&1 && return 0; sleep 0.3; done; "$@"; }
# service NAME COMMAND [SETTING...] installs, enables and starts a unit.
service() { local n=$1 c=$2; shift 2
  printf '%s\n' '[Service]' "ExecStart=$c" "$@" '[Install]' 'WantedBy=multi-user.target' > "/etc/systemd/system/$n.service"
  systemctl daemon-reload; systemctl enable --quiet --now "$n"; }
# job NAME COMMAND SCHEDULE installs a one-shot unit with its timer.
job() { printf '%s\n' '[Service]' 'Type=oneshot' "ExecStart=$2" > "/etc/systemd/system/$1.service"
  printf '%s\n' '[Timer]' "$3" 'AccuracySec=1s' '[Install]' 'WantedBy=timers.target' > "/etc/systemd/system/$1.timer"
  systemctl daemon-reload; systemctl start "$1.service"; systemctl enable --quiet --now "$1.timer"; }
pid() { systemctl show --property=MainPID --value "$1"; }
remember() { pid "$1" > "/root/$1.was"; }
same() { [ "$(pid "$1")" = "$(cat "/root/$1.was")" ]; }
get() { curl --fail --silent --show-error --max-time 3 "$@"; }
pg() { runuser -u postgres -- psql -XqAt -v ON_ERROR_STOP=1 "$@"; }
