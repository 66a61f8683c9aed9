"""A cluster must work when its hosts are overloaded."""

import re
import time
from pathlib import Path

from host import CGROUPS, wait_for
from lab import each

BUSY = "for n in {1..50}; do sh -c 'while :; do :; done' & done; wait"
LOAD_BEFORE_CRASH = 45
DEFAULT_WEIGHT, DEFAULT_SHARES = 100, 1024


def overload(lab):
    """With 50 busy processes on each of 3 hosts, the cluster keeps its leader and fixes a crash."""
    crash_under_load(lab, apply_weights)


def overload_without_weights(lab):
    """The same where `CPUWeight=` has no effect, so that each thread competes with all 50."""
    crash_under_load(lab, disable_weights)


def apply_weights(host):
    """With cgroup v1, a container cannot use the CPU controller, so this does what systemd would."""
    if not (own := CGROUPS / "cpu/hale-gallery" / host.machine).exists():
        return
    for unit in ("hale.service", "busy.service"):
        weight = host.run(f"systemctl show --value --property CPUWeight {unit}").strip()
        weight = int(weight) if weight.isdigit() else DEFAULT_WEIGHT
        (own / unit).mkdir()
        (own / unit / "cpu.shares").write_text(str(weight * DEFAULT_SHARES // DEFAULT_WEIGHT))
        for pid in (own / "cgroup.procs").read_text().split():
            try:
                if unit in Path(f"/proc/{pid}/cgroup").read_text():
                    (own / unit / "cgroup.procs").write_text(pid)
            except (FileNotFoundError, ProcessLookupError):
                continue


def disable_weights(host):
    host.run("systemctl set-property --runtime system.slice DisableControllers=cpu")


def term(host):
    token = "Authorization: Bearer $HALE_TOKEN"
    metrics = host.run(f'curl --silent --fail --header "{token}" 127.0.0.1:7117/metrics')
    return re.search(r"^hale_raft_term (\S+)", metrics, re.MULTILINE)[1]


def crash_under_load(lab, schedule):
    lab.start()
    terms, victim = each(lab.hosts, term), lab.web[0]
    lab.step("start 50 busy processes on each host")
    each(lab.hosts, lambda host: host.run(f'systemd-run --unit busy bash -c "{BUSY}"'))
    each(lab.hosts, lambda host: host.wait_until("[ $(pgrep --count -f '^sh -c while') = 50 ]"))
    each(lab.hosts, schedule)
    time.sleep(LOAD_BEFORE_CRASH)
    crashed_at = lab.step(f"OUTAGE: the shop crashes on {victim.name}")
    victim.crash("shop")
    wait_for("the shop is restarted", lambda: victim.starts("shop") == 2)
    lab.step(f"restarted after {time.time() - crashed_at:.0f} s")
    lab.wait_until_serving(victim)
    lab.step(f"serving after {time.time() - crashed_at:.0f} s")
    lab.wait_for_runs(1)
    lab.expect(lab.restarted() == [victim.name], f"the shop was restarted on {lab.restarted()}")
    lab.expect(each(lab.hosts, term) == terms, "the cluster held an election")
    for host in lab.hosts:
        log = host.run("journalctl --unit hale --output cat")
        lab.expect("member is down" not in log, f"{host.name} declared a living node dead")
        lab.expect(host.starts("hale") == 1, f"the node on {host.name} was restarted")
