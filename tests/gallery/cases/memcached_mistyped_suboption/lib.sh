# Tries a command until it succeeds, with a bound.
await() { for _ in $(seq 120); do "$@" >/dev/null 2>&1 && return 0; sleep 0.4; done; "$@"; }
# Installs, enables and starts a service: name, command, further lines of [Service].
service_of() {
  local name=$1 command=$2; shift 2
  { printf '[Unit]\nDescription=%s\n[Service]\nExecStart=%s\n' "$name" "$command"; printf '%s\n' "$@"
    printf '[Install]\nWantedBy=multi-user.target\n'; } > "/etc/systemd/system/$name.service"
  systemctl daemon-reload; systemctl enable --quiet --now "$name"
}
# Installs the case's application and starts it: name, arguments, further lines of [Service].
app() { local name=$1 args=$2; shift 2; mkdir -p "/opt/$name"; cp /case/*.py "/opt/$name/"; service_of "$name" "/usr/bin/python3 -u /opt/$name/app.py $args" "$@"; }
get() { curl --fail --silent --show-error --max-time 3 "$@"; }
pid() { systemctl show --property=MainPID --value "$1"; }
remember() { pid "$1" > "/root/pid.$1"; }
same() { [ "$(pid "$1")" = "$(cat "/root/pid.$1")" ]; }
