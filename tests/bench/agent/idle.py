#!/usr/bin/env python3
"""Measures an idle node on a host without services, beside node_exporter.

Both run unprivileged with default settings, and see no processes but the benchmark's. Needs root,
a `dist` build (or HALE_BIN) and the package prometheus-node-exporter.
"""

import argparse
import time
from pathlib import Path

import lab

# Hale's collection interval. node_exporter is scraped as often.
INTERVAL = 30
WARM_UP_INTERVALS = 3
MS_PER_TICK = 10


def cpu_ms(pid: int) -> float:
    """Returns the CPU time of a process and its children, living or not."""
    ended = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[13:15]
    # This is the clock of clock_getcpuclockid(3), which is finer than ticks.
    living = sum(time.clock_gettime((~member << 3) | 2) for member in lab.family(pid))
    return 1000 * living + MS_PER_TICK * sum(map(int, ended))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=int, choices=range(1, 61), default=5, metavar="1..60")
    minutes = parser.parse_args().minutes
    lab.enter()

    address = f"127.0.0.1:{next(lab.PORTS)}"
    home = lab.directory("exporter")
    exporter = lab.start(home, "prometheus-node-exporter", f"--web.listen-address={address}")
    pids = [lab.Node("bare").run("node").pid, exporter.pid]

    def rest(intervals: int) -> list[float]:
        for _ in range(intervals):
            lab.wait("node_exporter responds", lambda: lab.fetch(f"http://{address}/metrics"))
            time.sleep(INTERVAL)
        return [cpu_ms(pid) for pid in pids]

    before, after = rest(WARM_UP_INTERVALS), rest(minutes * 60 // INTERVAL)
    rows = {
        "CPU time per minute, ms": [(b - a) / minutes for a, b in zip(before, after, strict=True)],
        "Resident memory, MB": [lab.memory_mb(pid, "VmRSS") for pid in pids],
    }

    print("| Measure | Hale | node_exporter | Ratio |\n| --- | --- | --- | --- |")
    for label, (ours, theirs) in rows.items():
        print(f"| {label} | {ours:.3g} | {theirs:.3g} | {ours / theirs:.2f} |")


main()
