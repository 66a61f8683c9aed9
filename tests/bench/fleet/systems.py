"""What differs between Hale and serf: commands, log lines and metrics."""

import http.client
import json
import os
import re
import shutil
import subprocess
from abc import ABC, abstractmethod
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Any

import machine

REQUEST_TIMEOUT = 10
# The nodes share a kernel, so each would diagnose the load of all others as its own incident.
HALE_CONFIG = '[[baseline.overrides]]\nseries = "*"\nignore = true\n'
# The first nodes form the Raft group: 5 voters and 2 learners.
GROUP_SIZE = 7
SHOP = Path(__file__).resolve().parents[1] / "agent/shop.py"
RESTART = """#!/bin/sh
cd "$(dirname "$0")"
date +%s.%N >>starts
[ ! -e pid ] || {{ kill -KILL "$(cat pid)"; sleep {}; }}
setsid /usr/bin/python3 -S shop.py {} pid >/dev/null 2>&1 &
"""
# The shell stays as process 1, and reaps the service.
WITH_SERVICE = 'rm -f pid starts; ./restart; until [ -e pid ]; do sleep 0.5; done; "$@"; exit'


class Node:
    def __init__(self, home: Path, port: int, api_port: int, service_port: int) -> None:
        self.service_port = service_port
        self.name, self.home, self.log = home.name, home, home.with_suffix(".log")
        self.address, self.api = f"127.0.0.1:{port}", f"127.0.0.1:{api_port}"
        self.number = int(self.name.rpartition("-")[2])
        is_in_group = self.number < GROUP_SIZE
        self.niceness = machine.GROUP_NICENESS if is_in_group else machine.MEMBER_NICENESS
        self.process: subprocess.Popen[bytes]
        self.started = 0.0
        self.log_offset = 0
        self.has_joined = False
        # The names of the other live nodes that this node considers alive.
        self.sees: set[str] = set()

    @property
    def pid(self) -> int:
        return self.find("hale", "serf")

    def find(self, *names: str) -> int:
        """Returns the first process of this host that has one of these names."""
        pids = [self.process.pid]
        for pid in pids:
            if Path(f"/proc/{pid}/comm").read_text().strip() in names:
                return pid
            pids += map(int, Path(f"/proc/{pid}/task/{pid}/children").read_text().split())
        raise ProcessLookupError(f"{self.name} does not run {names[0]}")

    def new_lines(self) -> Iterator[str]:
        """Yields the complete lines that the node has logged since the last call."""
        if self.log.stat().st_size > self.log_offset:
            with open(self.log, "rb") as log:
                log.seek(self.log_offset)
                lines, newline, _ = log.read().rpartition(b"\n")
            self.log_offset += len(lines) + len(newline)
            yield from lines.decode(errors="replace").splitlines()


class System(ABC):
    name: str
    # These match a log line about another member, and capture its name or address.
    up: re.Pattern[str]
    down: re.Pattern[str]
    # The time from the last change of membership until the system is idle.
    settle_seconds: int
    has_leader = False

    def __init__(self, binary: Path) -> None:
        self.binary = str(binary)

    @abstractmethod
    def start(self, node: Node, seed: Node | None) -> "subprocess.Popen[bytes]":
        """Starts a node that joins through the seed, or else resumes or founds the cluster."""

    @abstractmethod
    def admit(self, seed: Node, count: int) -> bool:
        """Prepares the cluster for more nodes. Returns false if it is not ready yet."""

    def metrics(self, node: Node) -> dict[str, float]:
        """Returns a node's metrics, or none if it has none or does not respond."""
        return {}

    def write(self, node: Node) -> bool:
        """Returns whether a write through this node was committed."""
        return False

    def elections(self, node: Node) -> list[float]:
        """Returns the Unix times at which this node has started an election."""
        return []

    def silent_nodes(self, node: Node) -> int | None:
        """Returns how many nodes are missing from this node's status of the cluster, if it has one."""
        return None

    def command(self, node: Node, *words: str) -> bool:
        log = node.home.parent / "commands.log"
        process = machine.start(node.home, log, [self.binary, *words], {})
        try:
            return process.wait(3 * REQUEST_TIMEOUT) == 0
        except subprocess.TimeoutExpired:
            return False
        finally:
            process.kill()
            process.wait()


class Serf(System):
    name = "serf"
    up = re.compile(r"serf: EventMemberJoin: (\S+)")
    down = re.compile(r"serf: EventMember(?:Failed|Leave): (\S+)")
    settle_seconds = 20

    def start(self, node: Node, seed: Node | None) -> "subprocess.Popen[bytes]":
        argv = [self.binary, "agent", f"-node={node.name}", f"-bind={node.address}"]
        argv += [f"-rpc-addr={node.api}", *([f"-join={seed.address}"] if seed else [])]
        return machine.start(node.home, node.log, argv, {}, node.niceness)

    def admit(self, seed: Node, count: int) -> bool:
        return self.command(seed, "info", f"-rpc-addr={seed.api}")


class Hale(System):
    name = "hale"
    up = re.compile(r"member is up\b.* addr=(\S+)")
    down = re.compile(r"member is down\b.* addr=(\S+)")
    # Gossip slows down 60 s after the last change of membership has spread.
    settle_seconds = 80
    has_leader = True
    join_token = ""
    # The numbers of the hosts that have a service, and the server that stands in for PagerDuty.
    with_service = range(0)
    stand_in = ""
    restart_seconds = 0

    def set_up(self, node: Node) -> str:
        """Installs the host's service, if it has one, and returns the configuration."""
        lines = [
            f'cluster.voter = "{"prefer" if node.number < GROUP_SIZE else "never"}"',
            f'notify.pagerduty.oncall.api_url = "{self.stand_in}"',
            f'notify.pagerduty.oncall.routing_key = "{"0" * 32}"',
        ]
        if node.number in self.with_service:
            shutil.copy(SHOP, node.home)
            script = node.home / "restart"
            script.write_text(RESTART.format(self.restart_seconds, node.service_port))
            script.chmod(0o755)
            lines.append(f'services.shop.health_url = "http://127.0.0.1:{node.service_port}/"')
            lines.append(f'services.shop.restart_command = ["{script}"]')
        return "\n".join([*lines, HALE_CONFIG])

    def start(self, node: Node, seed: Node | None) -> "subprocess.Popen[bytes]":
        if not (data := node.home / "data").exists():
            # Empty files take the place of the ballast, which would be 50 GB for 500 nodes.
            machine.directory(data)
            (data / "ballast").touch()
            (data / "ballast.last").touch()
            (node.home / "hale.toml").write_text(self.set_up(node))
        flags = ["--data-dir", str(data), "--host", node.name, "--bind", node.address]
        flags += ["--listen", node.api, "--config", "hale.toml"]
        env = {"HALE_DISCOVER": "false", "HALE_TERMINALS": "false"}
        env |= {name: value for name, value in os.environ.items() if name == "HALE_LOG"}
        if seed:
            env["HALE_JOIN_TOKEN"] = self.join_token
        elif not node.has_joined and not self.command(node, "init", *flags):
            output = (node.home.parent / "commands.log").read_text().strip()
            raise machine.Stopped(f"`hale init` failed: {output}")
        words = ["join", seed.address] if seed else ["node"]
        init = ["sh", "-c", WITH_SERVICE, "sh"] if node.number in self.with_service else []
        argv = [*init, self.binary, *words, *flags]
        return machine.start(node.home, node.log, argv, env, node.niceness)

    def admit(self, seed: Node, count: int) -> bool:
        response = request(seed, "/v1/tokens", {"uses": count})
        if response:
            self.join_token = json.loads(response)["token"]
        return bool(response)

    def metrics(self, node: Node) -> dict[str, float]:
        lines = (request(node, "/metrics") or "").splitlines()
        samples = (line.rsplit(" ", 1) for line in lines if line.startswith("hale_"))
        return {name: float(value) for name, value in samples}

    def write(self, node: Node) -> bool:
        # Without a service, the budget would also limit the restarts of the outage.
        budget = {"name": "benchmark", "service": "unused", "at_most": 1}
        return request(node, "/v1/budgets", budget) is not None

    def elections(self, node: Node) -> list[float]:
        times = re.findall(r"^(\S+) .*starting an election", node.log.read_text(), re.MULTILINE)
        return [datetime.fromisoformat(time).timestamp() for time in times]

    def silent_nodes(self, node: Node) -> int | None:
        response = request(node, "/v1/cluster", timeout=3 * REQUEST_TIMEOUT)
        if response is None:
            raise machine.Stopped(f"{node.name} returned no status of the cluster")
        return len(json.loads(response)["silent"])


def request(
    node: Node, path: str, body: dict[str, Any] | None = None, timeout: int = REQUEST_TIMEOUT
) -> str | None:
    """Calls Hale's API, and returns the response if it is a success."""
    connection = http.client.HTTPConnection(node.api, timeout=timeout)
    try:
        token = (node.home / "data/api.token").read_text().strip()
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        data = json.dumps(body | {"by": "benchmark"}) if body else None
        connection.request("POST" if body else "GET", path, data, headers)
        response = connection.getresponse()
        text = response.read().decode()
    except (OSError, http.client.HTTPException):
        return None
    finally:
        connection.close()
    if response.status < 300:
        return text
    with open(node.home.parent / "commands.log", "a") as log:
        print(node.name, path, response.status, text.strip(), file=log)
    return None
