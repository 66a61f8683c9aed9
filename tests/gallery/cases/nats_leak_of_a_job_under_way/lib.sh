# Tries a command until it succeeds, with a bound.
await() { for _ in $(seq 120); do "$@" >/dev/null 2>&1 && return 0; sleep 0.4; done; "$@"; }
get() { curl --fail --silent --show-error --max-time 3 "$@"; }
pid() { systemctl show --property=MainPID --value "$1"; }
remember() { pid "$1" > "/root/pid.$1"; }
same() { [ "$(pid "$1")" = "$(cat "/root/pid.$1")" ]; }
