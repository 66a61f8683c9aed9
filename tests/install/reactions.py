"""Faults that only an event can reveal, because the next collection cycle is an hour away."""

import time

from host import Host, World
from packages import INSTALL_DEB, start

UNIT = "[Service]\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n"
CONFIG = '[telemetry]\ninterval = "1h"\n[services.worker]\nunit = "worker.service"\n'


def test_reactions(world: World) -> None:
    host = Host(world)
    host.sh(INSTALL_DEB)
    host.write("/etc/systemd/system/worker.service", UNIT)
    host.write("/etc/hale/hale.toml", CONFIG)
    host.sh("systemctl enable --now worker")
    start(host)
    # Hale restarts nothing within 10 s of a package installation, its own included.
    host.wait("test $(($(date +%s) - $(stat -c %Y /var/lib/dpkg/status))) -gt 10")

    began = time.monotonic()
    host.sh("systemctl kill --signal KILL worker")
    host.wait("hale incidents | grep worker")
    detected = time.monotonic() - began
    host.wait('systemctl is-active worker && hale audit export | grep \'"kind":"record"\'')
    print(
        f"killed unit: incident after {detected:.1f} s, record after {time.monotonic() - began:.1f} s"
    )

    # A link counts as in use after 3 polls. Here, only the changes of another link cause them.
    host.sh("ip link add name spare0 type veth peer name spare1")
    for state in ("up", "down", "up", "down"):
        host.sh(f"ip link set dev spare0 {state}; sleep 1.5")
    host.sh("ip link set eth0 down")
    host.wait("hale incidents --json | grep 'eth0 was set down'")
