unit() { local n=$1 c=$2; shift 2; { printf '[Unit]\nDescription=%s\n[Service]\nExecStart=%s\n' "$n" "$c"; printf '%s\n' "$@"; printf '[Install]\nWantedBy=multi-user.target\n'; } > /etc/systemd/system/$n.service; systemctl daemon-reload; }
up() { unit "$@"; systemctl enable --quiet --now "$1"; }
soon() { local e=$((SECONDS+40)); while ((SECONDS<e)); do "$@" >/dev/null 2>&1 && return 0; sleep .3; done; echo "never: $*"; "$@"; }
no() { ! "$@"; }
plugin() { cat > /usr/local/bin/$1; chmod 755 /usr/local/bin/$1; }
pid() { systemctl show -p MainPID --value "$1"; }
mark() { pid "$1" > /root/.pid-$1; }
same() { [ "$(pid "$1")" = "$(cat /root/.pid-$1)" ]; }
vol() { mkdir -p "$1"; mount -t tmpfs -o "mode=755,$2" vol "$1"; }
sql() { runuser -u postgres -- psql -qXAt -v ON_ERROR_STOP=1 "$@"; }
web() { { cat <<'P'
import http.server, os, sys, time, threading, subprocess
def work(path): pass
P
cat; cat <<'P'
class H(http.server.BaseHTTPRequestHandler):
    def do_GET(s):
        try: work(s.path); c, b = 200, b"ok\n"
        except Exception as e:
            print(time.strftime("%F %T"), "ERROR request failed:", e, file=sys.stderr, flush=True); c, b = 500, b"error\n"
        s.send_response(c); s.send_header("Content-Length", str(len(b))); s.end_headers(); s.wfile.write(b)
    def log_message(s, *a): pass
http.server.ThreadingHTTPServer((os.environ.get("BIND", "127.0.0.1"), int(sys.argv[1])), H).serve_forever()
P
} > /opt/$1.py; }
get() { curl -sf -m 3 -o /dev/null "$@"; }
