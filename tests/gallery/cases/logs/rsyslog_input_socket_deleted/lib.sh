# Helpers of this case.
await() { local end=$((SECONDS+60)); until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { "$@"; return; }; sleep 0.3; done; }
# unit NAME COMMAND [SETTING...]: installs, enables and starts a service.
unit() { local n=$1 c=$2; shift 2
  printf '%s\n' '[Unit]' "Description=$n" '[Service]' "ExecStart=$c" "$@" '[Install]' 'WantedBy=multi-user.target' > "/etc/systemd/system/$n.service"
  systemctl daemon-reload; systemctl enable --quiet --no-reload "$n"; systemctl start "$n"; }
pid() { systemctl show --property=MainPID --value "$1"; }
remember() { pid "$1" > "/root/$1.pid"; }
same() { [ "$(pid "$1")" = "$(cat "/root/$1.pid")" ]; }
get() { curl --fail --silent --show-error --max-time 3 "$@"; }
sql() { runuser -u postgres -- psql -XqAt -v ON_ERROR_STOP=1 "$@"; }
