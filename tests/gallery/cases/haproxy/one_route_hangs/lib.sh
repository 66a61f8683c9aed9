# Helpers of this case.
await() { local end=$((SECONDS + 80)); until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { "$@"; return; }; sleep 0.3; done; }
# unit NAME COMMAND [LINE...]: installs, enables and starts a service.
unit() {
  local name=$1 command=$2; shift 2
  printf '%s\n' '[Unit]' "Description=$name" '[Service]' "ExecStart=$command" 'Environment=PYTHONUNBUFFERED=1' "$@" \
    '[Install]' 'WantedBy=multi-user.target' > "/etc/systemd/system/$name.service"
  systemctl daemon-reload; systemctl enable --quiet --now "$name.service"
}
# app NAME [LINE...]: installs NAME.py of the case and runs it as a service.
app() { local name=$1; shift; mkdir -p "/opt/$name"; cp "/case/$name.py" /case/web.py "/opt/$name/"; unit "$name" "/usr/bin/python3 /opt/$name/$name.py" "$@"; }
get() { curl --fail --silent --show-error --max-time 4 "$@"; }
remember() { systemctl show --property=InvocationID --value "$1" > "/root/.started-$1"; }
same() { systemctl is-active --quiet "$1" && [ "$(systemctl show --property=InvocationID --value "$1")" = "$(cat "/root/.started-$1")" ]; }
pid() { systemctl show --property=MainPID --value "$1"; }
