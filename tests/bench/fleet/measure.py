"""Takes the figures of a formed cluster."""

import itertools
import statistics
import threading
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import machine
from cluster import Cluster
from machine import Stopped
from systems import GROUP_SIZE, Node

Figures = dict[str, float]
Metrics = dict[Node, dict[str, float]]

SCRAPERS = 4
SCRAPE_TIMEOUT = 30
RETRY_DELAY = 0.02
FAILURE_TIMEOUT = 120
# The pause between the return of a killed node and the next kill.
RECOVERY_SECONDS = 10
GOSSIP_BYTES = "hale_gossip_bytes_out_total"
HANDSHAKES = [f'hale_connections_total{{what="{what}"}}' for what in ("accepted", "dialed")]


def spread(name: str, values: Iterable[float]) -> Figures:
    if not (found := list(values)):
        return {}
    return {
        f"{name}_mean": statistics.mean(found),
        f"{name}_median": statistics.median(found),
        f"{name}_max": max(found),
    }


def scrape(cluster: Cluster) -> Metrics:
    """Returns the metrics of the nodes that respond, each with the time of the response."""
    deadline = time.monotonic() + SCRAPE_TIMEOUT

    def timed(node: Node) -> dict[str, float]:
        metrics = cluster.system.metrics(node) if time.monotonic() < deadline else {}
        return metrics and metrics | {"time": time.monotonic()}

    with ThreadPoolExecutor(SCRAPERS) as pool:
        return {node: m for node, m in zip(cluster.nodes, pool.map(timed, cluster.nodes)) if m}


def cpu_seconds(cluster: Cluster) -> float:
    return sum(machine.cpu_seconds(node.pid) for node in cluster.nodes)


def memory(cluster: Cluster) -> Figures:
    pss, rss = [], []
    for node in cluster.nodes:
        # After a failure, some processes may be gone.
        with suppress(OSError):
            pss.append(machine.memory_mb(node.pid, "Pss"))
            rss.append(machine.memory_mb(node.pid, "Rss"))
    return spread("pss_mb", pss) | spread("rss_mb", rss)


def connections(metrics: Metrics) -> Figures:
    if not metrics:
        return {}
    return (
        {"nodes_with_metrics": len(metrics)}
        | spread("connections", (m["hale_connections"] for m in metrics.values()))
        | spread("handshakes", (sum(m[name] for name in HANDSHAKES) for m in metrics.values()))
    )


def idle(cluster: Cluster, seconds: int) -> tuple[Figures, Metrics]:
    """Measures an idle period. The requests for metrics lie outside it."""

    def cpu() -> list[float]:
        return [machine.cpu_seconds(node.pid) for node in cluster.nodes]

    before = scrape(cluster)
    cluster.watch()
    began, cpu_before = time.monotonic(), cpu()
    cluster.rest(seconds)
    took, cpu_after = time.monotonic() - began, cpu()
    figures = memory(cluster)
    after = scrape(cluster)

    def rates(*names: str) -> list[float]:
        pairs = ((before[node], m) for node, m in after.items() if node in before)
        return [sum(b[n] - a[n] for n in names) / (b["time"] - a["time"]) for a, b in pairs]

    figures |= spread("cpu_percent", (100 * (b - a) / took for a, b in zip(cpu_before, cpu_after)))
    figures |= spread("gossip_bytes_per_second", rates(GOSSIP_BYTES))
    figures |= spread("handshakes_per_minute", (60 * rate for rate in rates(*HANDSHAKES)))
    return figures | connections(after), after


def status(cluster: Cluster) -> Figures:
    """Asks the first, a middle and the last node for the status of the whole cluster."""
    seconds, silent = [], []
    for node in (cluster.nodes[0], cluster.nodes[len(cluster.nodes) // 2], cluster.nodes[-1]):
        began = time.monotonic()
        if (count := cluster.system.silent_nodes(node)) is None:
            break
        seconds.append(time.monotonic() - began)
        silent.append(count)
        cluster.say(f"status through {node.name}: {seconds[-1]:.1f} s, {count} silent")
        cluster.rest(RECOVERY_SECONDS)
    return spread("status_seconds", seconds) | spread("status_silent", silent)


def victim(cluster: Cluster, metrics: Metrics) -> Node:
    """Returns the leader, or the oldest node of a system that has none."""
    if not cluster.system.has_leader:
        return cluster.nodes[0]
    # The Raft group comes first, so the search rarely asks any other node.
    nodes = sorted(cluster.nodes, key=lambda n: not metrics.get(n, {}).get("hale_raft_seated"))
    deadline = time.monotonic() + FAILURE_TIMEOUT
    for node in itertools.cycle(nodes):
        if cluster.system.metrics(node).get("hale_raft_leader"):
            return node
        if time.monotonic() > deadline:
            break
        cluster.rest(RETRY_DELAY)
    raise Stopped(f"no node led the cluster for {FAILURE_TIMEOUT} s")


def failure(cluster: Cluster, node: Node, figures: Figures) -> None:
    """Kills a node, and adds the times until a write commits and the others know of the death."""
    client = next(other for other in reversed(cluster.nodes) if other is not node)
    killed_at, killed_on_clock = cluster.kill(node), time.time()
    node.process.wait()
    figures["exit_seconds"] = time.monotonic() - killed_at
    deadline, finished = killed_at + FAILURE_TIMEOUT, threading.Event()

    def write() -> None:
        while not cluster.system.write(client):
            figures["failed_writes"] = figures.get("failed_writes", 0) + 1
            if finished.wait(RETRY_DELAY):
                return
        figures["failover_seconds"] = time.monotonic() - killed_at

    def all_know() -> bool:
        unaware = sum(node.name in other.sees for other in cluster.nodes)
        if unaware <= len(cluster.nodes) / 2:
            figures.setdefault("death_known_half_seconds", time.monotonic() - killed_at)
        if unaware == 0:
            figures["death_known_seconds"] = time.monotonic() - killed_at
        figures["unaware_of_death"] = unaware
        return unaware == 0

    writer = threading.Thread(target=write, daemon=True)
    if cluster.system.has_leader:
        writer.start()
    try:
        # Nodes that miss the death are a result, and do not prevent the next size.
        cluster.wait(all_know, deadline)
        cluster.require("a write commits again", lambda: not writer.is_alive(), deadline)
    finally:
        finished.set()

    # This tells a slow election from a client that is slow to learn of its result.
    starts = (at for other in cluster.nodes[:GROUP_SIZE] for at in cluster.system.elections(other))
    if delays := [at - killed_on_clock for at in starts if at > killed_on_clock]:
        figures["elections"], figures["election_seconds"] = len(delays), min(delays)


def failures(cluster: Cluster, metrics: Metrics, count: int, limit: int) -> Figures:
    """Kills the leader several times, and starts it again after each."""
    trials: list[Figures] = []
    for _ in range(count):
        node = victim(cluster, metrics)
        trials.append({})
        failure(cluster, node, trials[-1])
        cluster.say(f"killed {node.name}: { {k: round(v, 2) for k, v in trials[-1].items()} }")
        cluster.revive(time.monotonic() + limit)
        cluster.rest(RECOVERY_SECONDS)

    figures: Figures = {"kills": count}
    for name in {name for trial in trials for name in trial}:
        figures |= spread(name, (trial[name] for trial in trials if name in trial))
    return figures
