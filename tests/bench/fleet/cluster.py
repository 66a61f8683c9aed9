"""Grows a cluster and follows each node's view of it in the node's log, at no cost to the node."""

import itertools
import math
import statistics
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import machine
from machine import Cost, Stopped
from systems import Node, System

POLL_INTERVAL = 0.2
ROOM_CHECK_INTERVAL = 2
PROGRESS_INTERVAL = 30
REJOIN_DELAY = 2
MIN_IDLE_SHARE = 0.15
MAX_PAUSE = 60
# A node is assumed to need this much, or what the running nodes need with a margin for growth.
MIN_COST = Cost(memory_mb=20, disk_mb=5, threads=10)
COST_MARGIN = 1.5
COST_SAMPLE = 25


class Cluster:
    def __init__(self, system: System, top: Path, wave: int, reserve_mb: int) -> None:
        self.system, self.wave, self.reserve_mb = system, wave, reserve_mb
        self.top = machine.directory(top / f"{system.name}-nodes")
        self.nodes: list[Node] = []
        # The nodes that have not been killed, by name and by address.
        self.live: dict[str, Node] = {}
        self.killed: list[Node] = []
        # The subject of each report that a live node is dead.
        self.false_deaths: list[str] = []
        self.failed_joins = 0
        self.least_free_mb = math.inf
        self.numbers, self.ports = itertools.count(), machine.free_ports()
        self.room_checked = self.progress_shown = time.monotonic()

    def say(self, text: str) -> None:
        self.progress_shown = time.monotonic()
        print(f"{time.strftime('%T')} {self.system.name}: {text}", file=sys.stderr, flush=True)

    def converged(self) -> int:
        """Returns the number of nodes that see all others alive."""
        return sum(len(node.sees) == len(self.nodes) - 1 for node in self.nodes)

    def progress(self) -> str:
        return (
            f"{len(self.nodes)} started, {sum(n.has_joined for n in self.nodes)} joined, "
            f"{self.converged()} see all, {len(self.false_deaths)} false death reports"
        )

    def read_logs(self) -> None:
        for node in self.nodes:
            for line in node.new_lines():
                up = self.system.up.search(line)
                if not (match := up or self.system.down.search(line)):
                    continue
                other = self.live.get(match[1])
                if other is None:
                    if not up:
                        node.sees -= {
                            n.name for n in self.killed if match[1] in (n.name, n.address)
                        }
                elif up and other is not node:
                    node.sees.add(other.name)
                    node.has_joined = True
                elif not up:
                    node.sees.discard(other.name)
                    self.false_deaths.append(other.name)

    def watch(self) -> None:
        """Reads the logs, repeats failed joins as systemd would, and guards the reserves."""
        self.read_logs()
        now = time.monotonic()
        for node in self.nodes:
            if (code := node.process.poll()) is None:
                continue
            if node.has_joined or node is self.nodes[0]:
                last = node.log.read_text(errors="replace").strip().rpartition("\n")[2]
                raise Stopped(f"{node.name} exited with {code}; its log ends with: {last}")
            if now - node.started > REJOIN_DELAY:
                self.failed_joins += 1
                node.process, node.started = self.system.start(node, self.nodes[0]), now
        if now - self.room_checked > ROOM_CHECK_INTERVAL:
            self.room_checked = now
            self.least_free_mb = min(self.least_free_mb, machine.free_memory_mb())
            machine.require_room(self.top, 0, MIN_COST, self.reserve_mb)
        if now - self.progress_shown > PROGRESS_INTERVAL:
            self.say(self.progress())

    def wait(self, holds: Callable[[], bool], deadline: float) -> bool:
        """Returns whether a condition came true before the deadline."""
        while True:
            self.watch()
            if holds():
                return True
            if (left := deadline - time.monotonic()) <= 0:
                return False
            time.sleep(min(left, POLL_INTERVAL))

    def rest(self, seconds: float = math.inf) -> None:
        self.wait(lambda: False, time.monotonic() + seconds)

    def require(self, what: str, holds: Callable[[], bool], deadline: float) -> None:
        if not self.wait(holds, deadline):
            raise Stopped(f"timed out waiting until {what}: {self.progress()}")

    def cost_of_a_node(self) -> Cost:
        costs = []
        for node in self.nodes[:: len(self.nodes) // COST_SAMPLE + 1]:
            # The next call of `watch` reports a node that has exited.
            with suppress(OSError):
                costs.append(machine.cost(node.pid, node.home))
        means = [COST_MARGIN * statistics.mean(values) for values in zip(*costs)]
        return Cost(*map(max, means or MIN_COST, MIN_COST))

    def start(self, count: int) -> None:
        machine.require_room(self.top, count, self.cost_of_a_node(), self.reserve_mb)
        for _ in range(count):
            home = machine.directory(self.top / f"host-{next(self.numbers)}")
            node = Node(home, *itertools.islice(self.ports, 3))
            node.process = self.system.start(node, self.nodes[0] if self.nodes else None)
            node.started = time.monotonic()
            self.nodes.append(node)
            self.live |= {node.name: node, node.address: node}

    def grow(self, size: int, deadline: float) -> None:
        """Starts each wave once the previous one has joined and the machine has time again."""
        if not self.nodes:
            self.start(1)
        seed, missing = self.nodes[0], size - len(self.nodes)
        self.require("the seed admits nodes", lambda: self.system.admit(seed, missing), deadline)
        while (count := len(self.nodes)) < size:
            self.start(min(self.wave - count % self.wave, size - count))
            self.require("a wave joins", lambda: all(n.has_joined for n in self.nodes), deadline)
            self.say(self.progress())
            self.wait(self.has_spare_time, min(deadline, time.monotonic() + MAX_PAUSE))
        self.require("all nodes see all", lambda: self.converged() == size, deadline)

    def has_spare_time(self) -> bool:
        before = machine.idle_seconds()
        self.rest(1)
        return machine.idle_seconds() - before >= MIN_IDLE_SHARE

    def kill(self, node: Node) -> float:
        """Kills a node and returns the time. Later reports of its death are not false."""
        self.read_logs()
        self.killed.append(node)
        self.nodes.remove(node)
        del self.live[node.name], self.live[node.address]
        node.process.kill()
        return time.monotonic()

    def revive(self, deadline: float) -> None:
        """Starts the killed nodes again, and waits until the cluster is whole."""
        while self.killed:
            self.read_logs()
            node = self.killed.pop()
            node.sees.clear()
            # A system with a ledger finds its peers there.
            seed = None if self.system.has_leader else self.nodes[0]
            node.process = self.system.start(node, seed)
            self.nodes = sorted([*self.nodes, node], key=lambda n: n.number)
            self.live |= {node.name: node, node.address: node}

        self.require("all nodes see all", lambda: self.converged() == len(self.nodes), deadline)
        self.wait(self.has_spare_time, min(deadline, time.monotonic() + MAX_PAUSE))

    def stop(self) -> None:
        for node in self.nodes + self.killed:
            node.process.kill()
        for node in self.nodes + self.killed:
            node.process.wait()
