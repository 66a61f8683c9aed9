# Helpers of this case's scripts.
await() { local end=$((SECONDS + 80)); until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { "$@"; return; }; sleep 0.3; done; }
# unit NAME COMMAND [LINE...]: writes, enables and starts a service.
unit() {
  local name=$1 command=$2; shift 2
  printf '%s\n' '[Unit]' "Description=$name" '[Service]' "ExecStart=$command" Environment=PYTHONUNBUFFERED=1 "$@" \
    '[Install]' WantedBy=multi-user.target > "/etc/systemd/system/$name.service"
  systemctl daemon-reload; systemctl enable --quiet --now "$name"
}
# app NAME [LINE...]: installs the case's NAME.py and runs it as a service.
app() { local name=$1; shift; install -D -m755 "/case/$name.py" "/opt/$name/$name.py"; unit "$name" "/usr/bin/python3 /opt/$name/$name.py" "$@"; }
mark() { for u; do systemctl show -p InvocationID --value "$u" > "/run/.mark-$u"; done; }
same() { for u; do systemctl is-active --quiet "$u" && [ "$(systemctl show -p InvocationID --value "$u")" = "$(cat "/run/.mark-$u")" ] || { echo "$u was stopped or restarted"; return 1; }; done; }
get() { curl --fail --silent --show-error --max-time 4 "$@"; }
