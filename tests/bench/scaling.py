#!/usr/bin/env python3
"""Feeds each input at 1 and 10 times a usual size, and then past its limit.

    tests/bench/scaling.py [--hale PATH] [--scale FACTOR] [--inputs NAME ...]

Each size gets a new process. Its CPU time and peak memory count above those of an idle one. The
benchmark fails if either grows faster than the input, or if a refusal does not name its cause.
Run it on an idle host: the nodes also watch the host, and an incident there adds to their cost.
"""

import argparse
import contextlib
import gzip
import http.client
import json
import os
import random
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from ingest import Exporter, Hale, Load, free_port, snappy, wait_until

GROWTH = 10
# The ratio that measuring noise and doubling buffers can explain.
MAX_RATIO = 15
# Smaller costs are noise, so the ratios divide by at least these.
MIN_CPU_SECONDS = 0.05
MIN_MEGABYTES = 4.0
CYCLES = 8
START = 1_770_000_000
MIB = 1 << 20


@dataclass(frozen=True)
class Cost:
    cpu_seconds: float
    megabytes: float

    def __sub__(self, other: "Cost") -> "Cost":
        return Cost(self.cpu_seconds - other.cpu_seconds, self.megabytes - other.megabytes)

    def __str__(self) -> str:
        return f"{max(self.cpu_seconds, 0):.2f} s, {max(self.megabytes, 0):.0f} MB"


@dataclass(frozen=True)
class Refusal:
    what: str
    # The response, or the drops that `hale status` lists.
    answer: str
    expected: str
    cost: Cost


def long_rows(values: int) -> Iterator[str]:
    yield "time,value"
    yield from (f"{START + 10 * n},{40 + random.random():.2f}" for n in range(values))


def wide_rows(values: int) -> Iterator[str]:
    """Yields 100 rows, so that the number of series grows."""
    columns = range(values // 100)
    yield "time," + ",".join(f"disk{column}" for column in columns)
    for n in range(100):
        yield f"{START + 10 * n}," + ",".join(f"{40 + random.random():.2f}" for _ in columns)


def shuffled_rows(values: int) -> Iterator[str]:
    """Yields local times in any order, with 200 values per host."""
    yield "time,host,value"
    for n in random.sample(range(values), values):
        clock = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(START + 10 * (n % 200)))
        yield f"{clock},db-{n // 200},{40 + random.random():.2f}"


LAYOUTS: dict[str, Callable[[int], Iterator[str]]] = {
    "csv-long": long_rows,
    "csv-wide": wide_rows,
    "csv-shuffled": shuffled_rows,
}


def backtest(binary: str, rows: Iterable[str], size: int | None = None) -> tuple[Cost, str]:
    """Returns the cost and the output. `size` extends the file with a hole."""
    with tempfile.NamedTemporaryFile("w", suffix=".csv") as file:
        file.writelines(f"{row}\n" for row in rows)
        file.flush()
        file.truncate(size)
        argv = [binary, "backtest", "--timezone", "Europe/Berlin", file.name]
        with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
            output = process.stdout.read().decode() if process.stdout else ""
            usage = os.wait4(process.pid, 0)[2]
    cost = Cost(usage.ru_utime + usage.ru_stime, usage.ru_maxrss * 1024 / 1e6)
    return cost, output


def measure_csv(binary: str, layout: str, values: int) -> Cost:
    cost, output = backtest(binary, LAYOUTS[layout](values))
    if f"({values} values)" not in output.replace(",", ""):
        raise SystemExit(f"{layout}: not all values were tested: {output}")
    return cost


def csv_refusals(binary: str, idle: Cost) -> Iterator[Refusal]:
    hosts = ["time,host,value", *(f"{START},db-{n},1" for n in range(10_001))]
    for what, rows, size, expected in [
        ("CSV of 257 MiB", ["time,value"], 257 * MIB, "256 MiB"),
        ("CSV row of 200 MiB", ["time,value"], 200 * MIB, "1 MiB"),
        ("CSV with 2,001 columns", [str(START) + ",1" * 2000], None, "2000 columns"),
        ("CSV with 10,001 series", hosts, None, "10000 series"),
    ]:
        cost, output = backtest(binary, rows, size)
        yield Refusal(what, output, expected, cost - idle)


def post(port: int, path: str, body: bytes, headers: dict[str, str]) -> str:
    """Returns the status and the text of the response."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as server:
        # A server may respond and close before it has read an oversized body.
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            server.request("POST", path, body, {"Content-Type": "application/json"} | headers)
        response = server.getresponse()
        return f"{response.status} {response.read().decode(errors='replace')}"


def require_success(response: str) -> None:
    if not response.startswith("2"):
        raise SystemExit(f"a request within the limits failed: {response}")


# What is sent, the function that sends it and returns the answer, and a part of that answer.
Excess = tuple[str, Callable[[], str], str]


class Input:
    """A node with one input. This base class has none, and measures the idle cost."""

    unit = ""
    usual_size = 0

    def __init__(self, stack: contextlib.ExitStack, binary: str, size: int) -> None:
        self.size, self.stack, self.port = size, stack, free_port()
        self.hale = Hale(stack, binary, 1, self.configure())
        wait_until("the first cycle", lambda: self.hale.status()["series"] > 0)
        wait_until("the start-up to end", self.is_idle)

    def is_idle(self) -> bool:
        start = self.hale.cpu_seconds()
        time.sleep(3)
        return self.hale.cpu_seconds() - start < 0.12

    def configure(self) -> str:
        return ""

    def feed(self) -> None:
        """Sends the input of one cycle."""

    def has_arrived(self, status: Any) -> bool:
        return bool(status["series"] >= self.size)

    def excesses(self) -> list[Excess]:
        return []

    def cost(self) -> Cost:
        return Cost(self.hale.cpu_seconds(), self.hale.peak_megabytes())

    def measure(self) -> Cost:
        """Returns the CPU time of the cycles, and the growth of the peak memory."""
        # Forget the peak of the start-up, which would hide a small input.
        Path(f"/proc/{self.hale.process.pid}/clear_refs").write_text("5")
        start, end = self.cost(), time.monotonic()
        for cycle in range(CYCLES + 2):
            if cycle < CYCLES:
                self.feed()
            end += 1
            time.sleep(max(0, end - time.monotonic()))
        # On a busy machine, the node can be behind.
        while not self.has_arrived(self.hale.status()) and time.monotonic() < end + 30:
            time.sleep(1)
        cost = self.cost() - start
        status = self.hale.status()
        if status["dropped"] or not self.has_arrived(status):
            raise SystemExit(f"{type(self).__name__}: input was lost: {json.dumps(status)}")
        return cost

    def refusals(self) -> Iterator[Refusal]:
        for what, send, expected in self.excesses():
            start = self.cost()
            answer = send()
            yield Refusal(what, answer, expected, self.cost() - start)

    def reported(self, text: str) -> str:
        """Waits until the node's sources, drops or incidents have `text`, and returns them."""
        for _ in range(10):
            time.sleep(1)
            status = self.hale.status()
            report = json.dumps([status["sources"], status["drops"], self.hale.ask("incidents")])
            if text in report:
                break
        return report


class Scrape(Input):
    unit, usual_size = "series", 900

    def configure(self) -> str:
        self.load = Load(self.size)
        # The series appear once the measurement has started.
        self.exporter = Exporter(gzip.compress(b"ready 1\n"))
        self.stack.callback(self.exporter.shutdown)
        return self.exporter.section()

    def feed(self) -> None:
        self.load.advance()
        self.exporter.page = self.load.page()

    def excesses(self) -> list[Excess]:
        def serve(what: str, page: bytes, expected: str) -> Excess:
            def send() -> str:
                self.exporter.page = page
                return self.reported(expected)

            return what, send, expected

        one_metric = "".join(f'hits{{user="{n}"}} 1\n' for n in range(20_000)).encode()
        return [
            serve("scrape of 17 MiB", gzip.compress(b"# a\n" * (17 * MIB // 4)), "max_body_bytes"),
            serve("scrape of 20,000 label values", gzip.compress(one_metric), "metric_series"),
        ]


class RemoteWrite(Input):
    unit, usual_size = "series", 900

    def configure(self) -> str:
        self.load = Load(self.size)
        return f'[telemetry.remote_write]\nlisten = "127.0.0.1:{self.port}"\n'

    def send(self, body: bytes) -> str:
        headers = {"Content-Type": "application/x-protobuf", "Content-Encoding": "snappy"}
        return post(self.port, "/api/v1/write", body, headers)

    def feed(self) -> None:
        self.load.advance()
        require_success(self.send(snappy(self.load.metadata)))
        for _, body in self.load.requests():
            require_success(self.send(body))

    def excesses(self) -> list[Excess]:
        return [("remote write of 17 MiB", lambda: self.send(snappy(bytes(17 * MIB))), "16 MiB")]


class Otlp(Input):
    unit, usual_size = "series", 900

    def configure(self) -> str:
        return f'[telemetry.otlp]\nhttp = "127.0.0.1:{self.port}"\n'

    def send(self, metrics: list[Any]) -> str:
        request = {"resourceMetrics": [{"scopeMetrics": [{"metrics": metrics}]}]}
        return post(self.port, "/v1/metrics", json.dumps(request).encode(), {})

    def gauge(self, name: str, count: int) -> Any:
        points = [
            {
                "timeUnixNano": str(time.time_ns()),
                "asDouble": 40 + random.random(),
                "attributes": [{"key": "shard", "value": {"intValue": str(n)}}],
            }
            for n in range(count)
        ]
        return {"name": name, "gauge": {"dataPoints": points}}

    def feed(self) -> None:
        metrics = [self.gauge(f"shop.work{n}", 100) for n in range(-(-self.size // 100))]
        require_success(self.send(metrics))

    def excesses(self) -> list[Excess]:
        empty_points = {"name": "a", "gauge": {"dataPoints": [{}] * 1_000_000}}
        return [
            ("OTLP of 17 MiB", lambda: self.send([{"name": "a" * 17 * MIB}]), "16 MiB"),
            ("OTLP with 1 million points", lambda: self.send([empty_points]), "too many"),
            ("OTLP with 3,000 label values", lambda: self.send([self.gauge("a", 3000)]), "series"),
        ]


class Syslog(Input):
    unit, usual_size = "messages per second", 300

    def configure(self) -> str:
        return f'[telemetry.syslog]\ntcp = "127.0.0.1:{self.port}"\n'

    def send(self, messages: Iterable[str]) -> None:
        with socket.create_connection(("127.0.0.1", self.port)) as server:
            server.sendall("".join(f"<12>1 - - shop - - - {text}\n" for text in messages).encode())

    def feed(self) -> None:
        self.send(f"order {random.getrandbits(32)} took {n} ms" for n in range(self.size))

    def has_arrived(self, status: Any) -> bool:
        return f"messages received: {CYCLES * self.size}" in json.dumps(status["sources"])

    def excesses(self) -> list[Excess]:
        expected = f"messages received: {CYCLES * self.size + 2}"

        def send() -> str:
            self.send(["a" * 16 * MIB, "the next message"])
            return self.reported(expected)

        return [("syslog message of 16 MiB, which is cut", send, expected)]


class Statsd(Input):
    unit, usual_size = "series, 10 lines per second each", 90

    def configure(self) -> str:
        return f'statsd = "127.0.0.1:{self.port}"\n'

    def send(self, name: str, count: int) -> None:
        lines = [f"{name}{n}:{40 + random.random():.2f}|g" for n in range(count)]
        with socket.socket(type=socket.SOCK_DGRAM) as sender:
            for start in range(0, count, 50):
                datagram = "\n".join(lines[start : start + 50]).encode()
                sender.sendto(datagram, ("127.0.0.1", self.port))
                # A burst would overflow the socket's buffer.
                time.sleep(0.003)

    def feed(self) -> None:
        for _ in range(10):
            self.send("shop.work", self.size)

    def excesses(self) -> list[Excess]:
        def send() -> str:
            self.send("shop.user", 10_000)
            return self.reported("statsd_series")

        return [("StatsD with 10,000 names", send, "statsd_series")]


class Alerts(Input):
    unit, usual_size = "alerts, repeated each second", 20

    def send(self, count: int) -> str:
        api = json.loads((self.hale.dir / "data/api.json").read_text())
        alerts = [
            {
                "status": "firing",
                "labels": {"alertname": "QueueLong", "instance": f"db-{n}", "severity": "warning"},
                "annotations": {"summary": "The queue of orders is long"},
            }
            for n in range(count)
        ]
        port, body = int(api["addr"].rsplit(":", 1)[1]), json.dumps({"alerts": alerts}).encode()
        headers = {"Authorization": f"Bearer {api['token']}"}
        return post(port, "/v1/alerts/alertmanager", body, headers)

    def feed(self) -> None:
        require_success(self.send(self.size))

    def has_arrived(self, status: Any) -> bool:
        return bool(status["incidents_open"] >= self.size)

    def excesses(self) -> list[Excess]:
        return [
            ("alerts of 2 MiB", lambda: self.send(12_000), "413"),
            ("3,000 firing alerts", lambda: self.send(3000), "503"),
        ]


class HealthBody(Input):
    unit, usual_size = "bytes", 100_000

    def configure(self) -> str:
        self.server = Exporter(b"ready")
        self.stack.callback(self.server.shutdown)
        url = f"http://127.0.0.1:{self.server.server_port}/"
        return f'[[telemetry.health]]\nservice = "shop"\nhttp = "{url}"\nexpect_body = "ready"\n'

    def feed(self) -> None:
        self.server.page = b"a" * self.size + b"ready"

    def has_arrived(self, status: Any) -> bool:
        has_failed = any(incident["service"] == "shop" for incident in self.hale.ask("incidents"))
        return self.server.scrapes.total() >= CYCLES // 2 and not has_failed

    def excesses(self) -> list[Excess]:
        def send() -> str:
            self.server.page = b"a" * 64 * MIB + b"ready"
            return self.reported("1 MiB")

        return [("health-check body of 64 MiB", send, "1 MiB")]


INPUTS: dict[str, type[Input]] = {
    "scrape": Scrape,
    "remote-write": RemoteWrite,
    "otlp": Otlp,
    "syslog": Syslog,
    "statsd": Statsd,
    "alerts": Alerts,
    "health-body": HealthBody,
}


def report_growth(name: str, size: str, small: Cost, large: Cost) -> bool:
    """Prints a row, and returns whether the costs grew no faster than the input."""
    cpu = max(large.cpu_seconds, 0) / max(small.cpu_seconds, MIN_CPU_SECONDS)
    memory = max(large.megabytes, 0) / max(small.megabytes, MIN_MEGABYTES)
    print(f"| {name} | {size} | {small} | {large} | {cpu:.1f} | {memory:.1f} |", flush=True)
    return max(cpu, memory) <= MAX_RATIO


def run_files(binary: str, names: list[str], scale: float, refusals: list[Refusal]) -> bool:
    idle, is_linear = backtest(binary, long_rows(2))[0], True
    values = 200 * max(1, round(50 * scale))
    for name in names:
        small, large = (measure_csv(binary, name, n) - idle for n in (values, GROWTH * values))
        is_linear &= report_growth(name, f"{values:,} values", small, large)
    refusals.extend(csv_refusals(binary, idle))
    return is_linear


def run_nodes(binary: str, names: list[str], scale: float, refusals: list[Refusal]) -> bool:
    with contextlib.ExitStack() as stack:
        idle, is_linear = Input(stack, binary, 0).measure(), True
    for name in names:
        kind = INPUTS[name]
        size = max(1, round(kind.usual_size * scale))
        with contextlib.ExitStack() as stack:
            node = kind(stack, binary, size)
            small = node.measure() - idle
            refusals.extend(node.refusals())
        with contextlib.ExitStack() as stack:
            large = kind(stack, binary, GROWTH * size).measure() - idle
        is_linear &= report_growth(name, f"{size:,} {kind.unit}", small, large)
    return is_linear


def main() -> None:
    names = [*LAYOUTS, *INPUTS]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--hale", default=os.environ.get("HALE_BIN", "target/dist/hale"))
    parser.add_argument("--scale", type=float, default=1, help="multiplies the usual sizes")
    parser.add_argument("--inputs", nargs="+", choices=names, default=names)
    args = parser.parse_args()
    if not shutil.which(args.hale):
        raise SystemExit("the benchmark needs Hale from `cargo build --profile dist`")
    random.seed(1)
    print("| Input | Usual size | Cost | At 10 times | CPU ratio | Memory ratio |")
    print("| --- | --- | --- | --- | --- | --- |")
    refusals: list[Refusal] = []
    is_good = True
    if files := [name for name in args.inputs if name in LAYOUTS]:
        is_good &= run_files(args.hale, files, args.scale, refusals)
    if nodes := [name for name in args.inputs if name in INPUTS]:
        is_good &= run_nodes(args.hale, nodes, args.scale, refusals)
    print("\n| Past a limit | Answer | Cost |\n| --- | --- | --- |")
    for refusal in refusals:
        is_clear = refusal.expected in refusal.answer
        is_good &= is_clear
        answer = " ".join(refusal.answer.split())
        if is_clear and len(answer) > 300:
            answer = f"… {refusal.expected} …"
        print(f"| {refusal.what} | {'' if is_clear else 'UNCLEAR: '}{answer} | {refusal.cost} |")
    if not is_good:
        raise SystemExit(f"a ratio exceeds {MAX_RATIO}, or a refusal is unclear")


if __name__ == "__main__":
    main()
