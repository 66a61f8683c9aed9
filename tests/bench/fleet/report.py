"""Prints results as tables."""

from dataclasses import dataclass, field
from typing import TextIO

ROWS = {
    "formed_seconds": "time to form, all waves so far (s)",
    "grown_seconds": "  of that, from the previous size (s)",
    "grown_cpu_seconds": "  CPU time of all nodes meanwhile (s)",
    "nodes_started": "nodes started",
    "nodes_converged": "nodes that saw all others",
    "failed_joins": "failed joins",
    "false_death_reports": "false deaths: reports",
    "false_death_nodes": "false deaths: distinct nodes",
    "cpu_percent_mean": "idle CPU, mean (% of a core)",
    "cpu_percent_median": "idle CPU, median",
    "cpu_percent_max": "idle CPU, maximum",
    "cpu_growth": "idle CPU, mean / that of the smallest size",
    "pss_mb_mean": "PSS, mean (MB)",
    "pss_mb_max": "PSS, maximum",
    "rss_mb_mean": "RSS, mean (MB)",
    "rss_mb_max": "RSS, maximum",
    "gossip_bytes_per_second_median": "idle gossip sent, median (B/s)",
    "gossip_bytes_per_second_max": "idle gossip sent, maximum",
    "connections_median": "QUIC connections, median",
    "connections_max": "QUIC connections, maximum",
    "handshakes_median": "handshakes since the start, median",
    "handshakes_max": "handshakes since the start, maximum",
    "handshakes_per_minute_median": "idle handshakes per minute, median",
    "handshakes_per_minute_max": "idle handshakes per minute, maximum",
    "nodes_with_metrics": "nodes that returned metrics",
    "status_seconds_max": "status of all nodes, maximum of 3 (s)",
    "status_silent_max": "  nodes that were silent, maximum",
    "kills": "kills of the leader or the oldest node",
    "election_seconds_max": "  an election starts, maximum (s)",
    "failover_seconds_median": "  a write commits, median (s)",
    "failover_seconds_max": "  a write commits, maximum",
    "death_known_half_seconds_median": "  half of the others know, median (s)",
    "death_known_seconds_median": "  all others know, median (s)",
    "unaware_of_death_max": "  others that never knew, maximum",
    "broken": "outage: hosts",
    "pages": "outage: pages",
    "triggers": "outage: events that open or update them",
    "outage_writes": "outage: ledger writes",
    "page_seconds": "outage: until the page (s)",
    "restarts": "outage: restarts",
    "records": "outage: audit records",
    "first_restart_seconds": "outage: until the first restart (s)",
    "second_restart_seconds": "outage: until the second restart (s)",
    "last_restart_seconds": "outage: until the last (s)",
    "least_free_mb": "least free memory of the machine (MB)",
}


@dataclass
class Result:
    system: str
    size: int
    figures: dict[str, float] = field(default_factory=dict)
    # Why the figures are incomplete.
    stopped: str | None = None


def number(value: float | None) -> str:
    if value is None:
        return "-"
    return f"{value:.0f}" if value >= 100 else f"{value:.3g}"


def table(results: list[Result], out: TextIO) -> None:
    """Prints the results of one size side by side."""
    heads = [result.system for result in results]
    has_ratio = len(results) == 2
    rows = [(f"{results[0].size} nodes", heads + ([" / ".join(heads)] if has_ratio else []))]
    for key, label in ROWS.items():
        values = [result.figures.get(key) for result in results]
        if any(value is not None for value in values):
            if has_ratio:
                ours, theirs = values
                values.append(ours / theirs if ours is not None and theirs else None)
            rows.append((f"  {label}", [number(value) for value in values]))
    for label, cells in rows:
        print(f"{label:<46}" + "".join(f"{cell:>13}" for cell in cells), file=out)
    for result in results:
        if result.stopped:
            print(f"  {result.system} stopped: {result.stopped}", file=out)
    print(file=out, flush=True)
