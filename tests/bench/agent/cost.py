#!/usr/bin/env python3
"""Measures idle CPU and memory beside node_exporter, and time to fix beside Monit.

Needs root, a release build (or HALE_BIN) and the packages prometheus-node-exporter and monit.
"""

import argparse
import os
import random
import signal
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import lab

# Hale's collection interval. node_exporter is scraped as often, and Monit's sample file has it too.
INTERVAL = 30
# Gossip slows down 60 s after the last change of membership has spread.
WARM_UP_INTERVALS = 3


class Fault(NamedTuple):
    signal: signal.Signals
    # If set, the service is restarted this many seconds before the fault.
    uptime: int | None = None


FAULTS = {
    "killed service": Fault(signal.SIGKILL),
    "health check returns 500": Fault(signal.SIGUSR1),
    "the same, 5 s after a start": Fault(signal.SIGUSR1, uptime=5),
}


def start_cluster() -> dict[str, lab.Node]:
    """Returns the leader, a voter and a node outside the Raft group of a cluster of 8."""
    first = lab.Node("host-0")
    lab.start(first.home, lab.HALE, "init", *first.flags, "--bind", first.cluster).wait()
    token = first.run("node").call("/v1/tokens", {"uses": 7, "by": "benchmark"})["token"]
    nodes = {first.name: first}
    for n in range(1, 8):
        node = nodes[f"host-{n}"] = lab.Node(f"host-{n}")
        node.run("join", first.cluster, "--bind", node.cluster, HALE_JOIN_TOKEN=token)

    def seats() -> dict[str, str]:
        return {v["host"]: v["seat"] for v in first.call("/v1/voters")["voters"]}

    lab.wait("the Raft group is complete", lambda: len(seats()) == 7)
    lab.wait("there are 5 voters", lambda: list(seats().values()).count("voter") == 4)
    roles = seats()
    by_seat = {roles.get(name, "non-voter"): node for name, node in nodes.items()}
    return {seat: by_seat[seat] for seat in ("leader", "voter", "non-voter")}


def idle(seconds: int) -> None:
    address = f"127.0.0.1:{next(lab.PORTS)}"
    home = lab.directory("exporter")
    exporter = lab.start(home, "prometheus-node-exporter", f"--web.listen-address={address}")
    pids = {"node_exporter": exporter.pid, "single node": lab.Node("single").run("node").pid}
    pids |= {seat: node.pid for seat, node in start_cluster().items()}

    def scrape() -> dict[str, tuple[float, float]]:
        """Takes one interval, and returns the resident and the anonymous memory at its end."""
        lab.wait("node_exporter responds", lambda: lab.fetch(f"http://{address}/metrics"))
        time.sleep(INTERVAL)
        return {
            name: (lab.memory_mb(pid, "VmRSS"), lab.memory_mb(pid, "RssAnon"))
            for name, pid in pids.items()
        }

    for _ in range(WARM_UP_INTERVALS):
        scrape()
    before, began = {name: lab.cpu_ms(pid) for name, pid in pids.items()}, time.monotonic()
    memory = [scrape() for _ in range(seconds // INTERVAL)]
    minutes = (time.monotonic() - began) / 60
    cpu = {name: (lab.cpu_ms(pid) - before[name]) / minutes for name, pid in pids.items()}
    resident = {name: statistics.median(m[name][0] for m in memory) for name in pids}
    print("| Idle | CPU per minute | Ratio | Resident memory | Ratio | Of that, anonymous |")
    print("| --- | --- | --- | --- | --- | --- |")
    for name in pids:
        print(
            f"| {name} | {cpu[name]:.0f} ms | {cpu[name] / cpu['node_exporter']:.1f} "
            f"| {resident[name]:.0f} MB | {resident[name] / resident['node_exporter']:.1f} "
            f"| {statistics.median(m[name][1] for m in memory):.0f} MB |"
        )


def start_monit(shops: list[lab.Shop]) -> None:
    home = lab.directory("monit")
    checks = "".join(
        f"check process {shop.name} with pidfile {shop.pid_file}\n"
        f'  start program = "{shop.control} start"\n  stop program = "{shop.control} stop"\n'
        f"  if failed host 127.0.0.1 port {shop.port} protocol http then restart\n"
        for shop in shops
    )
    files = "".join(f"set {name} {home}/{name}\n" for name in ("pidfile", "idfile", "statefile"))
    (config := home / "monitrc").write_text(f"set daemon {INTERVAL}\n{files}{checks}")
    config.chmod(0o600)
    os.chown(config, lab.NOBODY, lab.NOBODY)
    lab.start(home, "monit", "-I", "-c", str(config))


def trial(shop: lab.Shop, node: lab.Node | None, fault: Fault, delay: float) -> list[float]:
    """Returns the seconds until the service responds again and, with Hale, until the record."""
    time.sleep(delay)
    if fault.uptime:
        lab.start(shop.home, str(shop.control), "restart").wait()
        time.sleep(fault.uptime)
    began = time.monotonic()
    shop.send(fault.signal)
    lab.wait(f"{shop.name} fails", lambda: not shop.is_healthy())
    lab.wait(f"{shop.name} is repaired", shop.is_healthy)
    times = [time.monotonic() - began]
    if node:
        lab.wait(f"{node.name} has a record", node.records)
        times.append(time.monotonic() - began)
    return times


def time_to_fix(trials: int) -> None:
    cases = [name for name in FAULTS for _ in range(trials)]
    ours = [lab.Shop(f"ours{n}") for n in range(len(cases))]
    theirs = [lab.Shop(f"theirs{n}") for n in range(len(cases))]
    nodes = [lab.Node(f"of-{shop.name}", shop.section()).run("node") for shop in ours]
    start_monit(theirs)
    # Both tools get each fault at the same moment, which is random within their cycles.
    delays = [2 * INTERVAL + 6 * n + random.uniform(0, 6) for n in range(len(cases))]
    faults = [FAULTS[name] for name in cases]
    with ThreadPoolExecutor(2 * len(cases)) as pool:
        by_hale = pool.map(trial, ours, nodes, faults, delays)
        by_monit = pool.map(trial, theirs, [None] * len(cases), faults, delays)
        rows = [(name, h + m) for name, h, m in zip(cases, by_hale, by_monit, strict=True)]
    print("| Fault | Hale, to fix | Hale, to record | Monit, to fix | Ratio, to fix |")
    print("| --- | --- | --- | --- | --- |")
    for fault in FAULTS:
        columns = list(zip(*(times for name, times in rows if name == fault), strict=True))
        cells = [f"{statistics.median(c):.1f} s (at most {max(c):.1f})" for c in columns]
        ratio = statistics.median(columns[0]) / statistics.median(columns[2])
        print(f"| {fault} | {' | '.join(cells)} | {ratio:.2f} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--idle-seconds", type=int, default=240, help="0 skips this part")
    parser.add_argument("--trials", type=int, default=5, help="per fault; 0 skips this part")
    options = parser.parse_args()
    lab.enter()
    if options.idle_seconds:
        idle(max(options.idle_seconds, INTERVAL))
        print(flush=True)
    if options.trials:
        time_to_fix(options.trials)


main()
