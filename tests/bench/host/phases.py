"""Runs one phase of the benchmark inside a throw-away host, and prints its figures as JSON."""

import json
import random
import socket
import sys
import time
import tomllib
from pathlib import Path

import faults
from guest import incidents, must, records, shell

WITH_HALE = socket.gethostname() == "with-hale"
# Hale's collection interval, at which memory is sampled too.
INTERVAL = 30
# The seconds between Monit's checks, and between scrapes of node_exporter. Hale checks every 2 s.
# The defaults are those of Debian's monitrc and of Prometheus.
PEERS = {"equal-intervals": (2, INTERVAL), "their-defaults": (120, 60)}
CHECK_INTERVAL, SCRAPE_INTERVAL = PEERS.get(socket.gethostname(), (2, None))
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
CHECKS = {s.unit: s.check for s in SERVICES.values()} | {"nginx": "curl -fsS 127.0.0.1:8200"}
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
    for unit in ("hale", "hale-step-", "monit", "prometheus-node-exporter"):
        (drop_ins := Path(f"/etc/systemd/system/{unit}.service.d")).mkdir()
        (drop_ins / "slice.conf").write_text(f"[Service]\nSlice={AGENTS.name}\n")
    must("mkdir -p /etc/hale; touch /etc/hale/hale.toml; ln -s /usr/local/bin/hale /usr/bin/")
    must("cp /case/hale.service /etc/systemd/system/")
    checks = "".join(monit_check(unit, port) for unit, port in PORTS.items())
    Path("/etc/monit/monitrc").write_text(f"set daemon {CHECK_INTERVAL}\n{checks}")
    for unit in PORTS:
        shell(f"SYSTEMCTL_SKIP_SYSV=1 systemctl enable --no-reload {unit}")
    must(f"systemctl daemon-reload; systemctl start {' '.join(PORTS)}")
    for check in CHECKS.values():
        seconds_until(lambda check=check: shell(check, 10)[0], time.monotonic())
    must(f"systemctl start {'hale' if WITH_HALE else 'monit prometheus-node-exporter'}")
    time.sleep(WARM_UP)
    return {}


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
    for cycle in range(seconds // INTERVAL):
        if not WITH_HALE and cycle * INTERVAL % SCRAPE_INTERVAL == 0:
            must("curl -fsS 127.0.0.1:9100/metrics; pgrep monit")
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
PHASES = {"set_up": set_up, "idle": cost, "crash": crash, "outage": outage}
print(json.dumps(PHASES[sys.argv[1]](int(sys.argv[2]))))
