"""A node that hangs must not stay that way."""

from host import wait_for

MAIN_PID = "systemctl show --value --property MainPID hale"


def node_hangs(lab):
    """The watchdog of systemd restarts a suspended node, which then fixes a crash."""
    lab.start()
    host = lab.web[0]
    suspended = host.run(MAIN_PID).strip()
    lab.step(f"suspend the node on {host.name}")
    host.run(f"kill -STOP {suspended}")
    wait_for("a new node runs", lambda: host.run(MAIN_PID).strip() not in (suspended, "0"), 120)
    lab.expect("Watchdog timeout" in host.run("journalctl --unit hale"), "no watchdog fired")
    host.wait_until("curl --fail --silent http://127.0.0.1:7117/readyz")
    lab.step(f"OUTAGE: the shop crashes on {host.name}")
    host.crash("shop")
    lab.wait_for_runs(1)
    lab.wait_until_serving(host)
