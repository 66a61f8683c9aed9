"""Runs one phase of the benchmark inside a throw-away host, and prints its figures as JSON."""

import contextlib
import json
import random
import socket
import sys
import threading
import time
import tomllib
import urllib.parse
import urllib.request
from pathlib import Path

import faults
from guest import incidents, must, records, shell

WITH_HALE = socket.gethostname() == "with-hale"
# Hale's collection interval, at which memory is sampled too.
INTERVAL = 30
# The seconds between Monit's checks, between probes of the blackbox exporter, and between scrapes of
# node_exporter. Hale checks every 2 s. The defaults are those of Debian's monitrc and of Prometheus.
PEERS = {"equal-intervals": (2, 2, INTERVAL), "their-defaults": (120, 60, 60)}
CHECK_INTERVAL, PROBE_INTERVAL, SCRAPE_INTERVAL = PEERS.get(socket.gethostname(), (2, None, None))
PEER_UNITS = ("monit", "prometheus-node-exporter", "prometheus-blackbox-exporter")
# The applications that have a check, by Hale's name for them, with a page and a text in it.
APPLICATIONS = {
    "apache2": ("http://127.0.0.1:8080/dokuwiki/doku.php", "dokuwiki__content"),
    "caddy": ("http://127.0.0.1:80/", "Caddy"),
    "httpbin": ("http://127.0.0.1:8000/uuid", "uuid"),
    "lighttpd": ("http://127.0.0.1:8100/", "welcome"),
    "nginx": ("http://127.0.0.1:8200/", "html"),
}
# The seconds between the requests to each application, and to each other service.
APPLICATION_PACE, OTHER_PACE = 1, 10
WARM_UP = 90
FIX_TIMEOUT = 180
TABLE = tomllib.loads(Path("/case/services.toml").read_text())
SERVICES = {name: faults.Service(name, **row) for name, row in TABLE.items()}
PORTS = {s.unit: s.port for s in SERVICES.values()} | {
    "nginx": 8200,
    "redis-server": 6379,
    "postgresql@15-main": 5432,
}
PROTOCOLS = dict.fromkeys((80, 8000, 8080, 8100, 8200), "http") | {21: "ftp", 6379: "redis"}
CHECKS = {s.unit: s.check for s in SERVICES.values()} | {"nginx": "curl -fsS http://127.0.0.1:8200"}
# Debian's units for these have no `Restart=`, so systemd leaves them down.
CRASHED = ("nginx", "vsftpd", "caddy")
CGROUPS = next(p for p in map(Path, ("/sys/fs/cgroup/unified", "/sys/fs/cgroup")) if p.exists())
AGENTS = CGROUPS / "agents.slice"


def monit_check(unit, port):
    start, stop = (f'"/bin/systemctl {verb} {unit}"' for verb in ("start", "stop"))
    control = f"  start program = {start}\n  stop program = {stop}\n"
    if not port:
        return f'check process {unit} matching "{unit.replace("-", " ")}"\n{control}'
    test = f"  if failed port {port} protocol {PROTOCOLS.get(port, 'default')} then restart\n"
    return f'check host "{unit}" with address 127.0.0.1\n{control}{test}'


def set_up(_):
    for service in SERVICES.values():
        must(service.setup)
    must("sed -i -E 's/(listen .*)80 /\\18200 /' /etc/nginx/sites-available/default")
    # The steps of a run have units of their own, which count as Hale's.
    for unit in ("hale", "hale-step-", *PEER_UNITS):
        (drop_ins := Path(f"/etc/systemd/system/{unit}.service.d")).mkdir()
        (drop_ins / "slice.conf").write_text(f"[Service]\nSlice={AGENTS.name}\n")
    must("mkdir -p /etc/hale; touch /etc/hale/hale.toml; ln -s /usr/local/bin/hale /usr/bin/")
    must("cp /case/hale.service /etc/systemd/system/")
    checks = "".join(monit_check(unit, port) for unit, port in PORTS.items())
    Path("/etc/monit/monitrc").write_text(f"set daemon {CHECK_INTERVAL}\n{checks}")
    modules = {
        name: {"prober": "http", "http": {"fail_if_body_not_matches_regexp": [text]}}
        for name, (_, text) in APPLICATIONS.items()
    }
    Path("/etc/prometheus/blackbox.yml").write_text(json.dumps({"modules": modules}))
    for unit in PORTS:
        shell(f"SYSTEMCTL_SKIP_SYSV=1 systemctl enable --no-reload {unit}")
    must(f"systemctl daemon-reload; systemctl start {' '.join(PORTS)}")
    for check in CHECKS.values():
        seconds_until(lambda check=check: shell(check, 10)[0], time.monotonic())
    must(f"systemctl start {'hale' if WITH_HALE else ' '.join(PEER_UNITS)}")
    for name, (url, text) in APPLICATIONS.items():
        if WITH_HALE:
            must(f"hale watch {name} --url {url} --expect {text}")
        elif b"probe_success 1" not in fetch(probe_of(name)):
            sys.exit(f"the blackbox exporter's probe of {name} fails")
    must("systemd-run --unit clients python3 /case/phases.py clients 0")
    time.sleep(WARM_UP)
    return {}


def fetch(url):
    with urllib.request.urlopen(url, timeout=10) as response:
        return response.read()


def probe_of(name):
    query = urllib.parse.urlencode({"module": name, "target": APPLICATIONS[name][0]})
    return f"http://127.0.0.1:9115/probe?{query}"


def clients(_):
    """Uses the services for ever, and stands in for the Prometheus server that scrapes the peers."""

    def repeat(seconds, action, *arguments):
        while True:
            due = time.monotonic() + seconds
            with contextlib.suppress(OSError):
                action(*arguments)
            time.sleep(max(0, due - time.monotonic()))

    jobs = [(APPLICATION_PACE, fetch, url) for url, _ in APPLICATIONS.values()]
    jobs += [(OTHER_PACE, shell, check, 10) for check in CHECKS.values() if "http:" not in check]
    if not WITH_HALE:
        jobs += [(PROBE_INTERVAL, fetch, probe_of(name)) for name in APPLICATIONS]
        jobs.append((SCRAPE_INTERVAL, fetch, "http://127.0.0.1:9100/metrics"))
    for job in jobs:
        threading.Thread(target=repeat, args=job).start()
    threading.Event().wait()


def cpu_seconds(group):
    return int((group / "cpu.stat").read_text().split()[1]) / 1e6


def memory_mb(field):
    total = 0
    for pid in (p for path in AGENTS.rglob("cgroup.procs") for p in path.read_text().split()):
        try:
            words = Path(f"/proc/{pid}/status").read_text().split()
            total += int(words[words.index(f"{field}:") + 1])
        except (OSError, ValueError):
            continue
    return total * 1024 / 1e6


def cost(seconds):
    groups = {"CPU, % of a core": AGENTS, "systemd's CPU, % of a core": CGROUPS / "init.scope"}
    before, began = {name: cpu_seconds(g) for name, g in groups.items()}, time.monotonic()
    resident, anonymous = [], []
    for _ in range(seconds // INTERVAL):
        for unit in ("clients", *(("hale",) if WITH_HALE else PEER_UNITS)):
            must(f"systemctl is-active {unit}")
        time.sleep(INTERVAL)
        resident.append(memory_mb("VmRSS"))
        anonymous.append(memory_mb("RssAnon"))
    took = time.monotonic() - began
    used = {name: [100 * (cpu_seconds(g) - before[name]) / took] for name, g in groups.items()}
    return used | {"resident memory, MB": resident, "of that anonymous, MB": anonymous}


def seconds_until(holds, began):
    while not holds():
        if time.monotonic() - began > FIX_TIMEOUT:
            sys.exit(f"timed out after {FIX_TIMEOUT} s: {shell('systemctl --failed')[1]}")
        time.sleep(0.1)
    return time.monotonic() - began


def crash_once(unit):
    earlier, cpu, began = WITH_HALE and len(records()), cpu_seconds(AGENTS), time.monotonic()
    must(f"systemctl kill --signal=KILL {unit}")
    seconds_until(lambda: not shell(CHECKS[unit])[0], began)
    yield "until it serves, s", seconds_until(lambda: shell(CHECKS[unit])[0], began)
    if WITH_HALE:
        yield "until the audit record, s", seconds_until(lambda: records()[earlier:], began)
    yield "CPU time, s", cpu_seconds(AGENTS) - cpu


def crash(_):
    figures = {}
    # With a long interval, 3 samples would only show where in the cycle each crash fell.
    for unit in CRASHED if CHECK_INTERVAL <= INTERVAL else ():
        # A crash may come at any time in a cycle.
        time.sleep(5 + random.uniform(0, INTERVAL))
        for label, value in crash_once(unit):
            figures.setdefault(label, []).append(value)
    return figures


def outage(seconds):
    service = SERVICES["lighttpd"]
    fault = faults.of(service)["stray"]
    must(fault.script)
    shell(fault.then)
    figures = cost(seconds)
    if shell(service.check, 5)[0] or (WITH_HALE and not any(map(service.owns, incidents()))):
        sys.exit("the outage has ended, or was not detected")
    return figures


if socket.gethostname() not in ("with-hale", *PEERS):
    sys.exit("this script breaks the host that it runs on; use tests/bench/host/run")
PHASES = {"set_up": set_up, "clients": clients, "working": cost, "crash": crash, "outage": outage}
print(json.dumps(PHASES[sys.argv[1]](int(sys.argv[2]))))
