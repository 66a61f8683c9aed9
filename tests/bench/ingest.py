#!/usr/bin/env python3
"""Compares Hale with Prometheus in agent mode under the same scrape and remote write load.

    tests/bench/ingest.py [--hale PATH] [--series N ...] [--loads scrape write bombs]

Both programs run at once, and all their CPU time counts. By default Hale's collection interval
equals the sample interval, so every sample also passes through its baseline. It takes 5 minutes.
"""

import argparse
import contextlib
import gzip
import http.client
import http.server
import json
import os
import random
import shutil
import socket
import struct
import subprocess
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

WARM_UP_CYCLES = 20
MEASURED_CYCLES = 20
SERIES_PER_METRIC = 100
SERIES_PER_REQUEST = 2000
MEMORY_CAP = 512 << 20
NOBODY = 65534


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


def wait_until(what: str, holds: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 30
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if holds():
                return
        time.sleep(0.05)
    raise SystemExit(f"timed out waiting for {what}")


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number: int, content: bytes) -> bytes:
    return bytes([number << 3 | 2]) + varint(len(content)) + content


def snappy(content: bytes) -> bytes:
    """Returns a snappy block that consists of one literal."""
    return varint(len(content)) + b"\xfc" + struct.pack("<I", len(content) - 1) + content


def encode_labels(labels: dict[str, str]) -> bytes:
    pairs = sorted(labels.items())
    return b"".join(field(1, field(1, k.encode()) + field(2, v.encode())) for k, v in pairs)


def encode_series(labels: list[bytes], values: list[int]) -> bytes:
    now = b"\x10" + varint(int(time.time() * 1000))
    samples = (field(2, b"\x09" + struct.pack("<d", value) + now) for value in values)
    return b"".join(field(1, name + sample) for name, sample in zip(labels, samples, strict=True))


def request(
    port: int, path: str, body: bytes | None = None, encoding: str = "snappy"
) -> tuple[int, bytes]:
    headers = {"Content-Type": "application/x-protobuf", "Content-Encoding": encoding}
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as server:
        server.request("GET" if body is None else "POST", path, body, headers)
        response = server.getresponse()
        return response.status, response.read()


class Load:
    """Noisy series with 3 labels. Half of the metrics are counters and half are gauges."""

    def __init__(self, count: int) -> None:
        self.random = random.Random(1)
        self.values = [0] * count
        self.lines: list[str] = []
        self.labels: list[bytes] = []
        self.metadata = b""
        for i in range(count):
            metric, n = divmod(i, SERIES_PER_METRIC)
            kind, suffix = ("counter", "total") if metric % 2 else ("gauge", "bytes")
            name = f"shop_component{metric}_work_{suffix}"
            labels = {
                "code": str(200 + n % 5),
                "handler": f"/api/v1/items{n // 5}",
                "method": "GET",
            }
            text = ",".join(f'{key}="{value}"' for key, value in labels.items())
            self.lines.append(("" if n else f"# TYPE {name} {kind}\n") + f"{name}{{{text}}} ")
            target = {"__name__": name, "instance": "127.0.0.1:9100", "job": "shop"}
            self.labels.append(encode_labels(labels | target))
            if n == 0:
                self.metadata += field(3, bytes([8, 2 - metric % 2]) + field(2, name.encode()))

    def advance(self) -> None:
        self.values = [
            value * (i // SERIES_PER_METRIC % 2) + 1000 + self.random.getrandbits(7)
            for i, value in enumerate(self.values)
        ]

    def page(self) -> bytes:
        lines = (f"{line}{value}\n" for line, value in zip(self.lines, self.values, strict=True))
        return gzip.compress("".join(lines).encode(), 1)

    def requests(self) -> Iterator[tuple[int, bytes]]:
        for i in range(0, len(self.values), SERIES_PER_REQUEST):
            part = slice(i, i + SERIES_PER_REQUEST)
            yield (
                len(self.values[part]),
                snappy(encode_series(self.labels[part], self.values[part])),
            )


class Exporter(http.server.ThreadingHTTPServer):
    """Serves a gzipped page, and counts the scrapes by program."""

    def __init__(self, page: bytes) -> None:
        self.page = page
        self.scrapes: Counter[str] = Counter()
        super().__init__(("127.0.0.1", 0), Handler)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def section(self) -> str:
        return f'[[telemetry.prometheus]]\nurl = "http://127.0.0.1:{self.server_port}/metrics"\n'


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Exporter

    def do_GET(self) -> None:
        page = self.server.page
        self.send_response(200)
        self.send_header("Content-Type", "text/plain; version=0.0.4")
        self.send_header("Content-Encoding", "gzip")
        self.send_header("Content-Length", str(len(page)))
        self.end_headers()
        # A client may stop reading at its limit.
        with contextlib.suppress(ConnectionError):
            self.wfile.write(page)
        self.server.scrapes[self.headers["User-Agent"].split("/")[0].lower()] += 1

    def log_message(self, *_: Any) -> None:
        pass


class Program:
    """A server that runs without privileges in a directory of its own."""

    def __init__(self, stack: contextlib.ExitStack, argv: list[str], config: str) -> None:
        self.dir = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.binary = shutil.copy(shutil.which(argv[0]) or argv[0], self.dir)
        (self.dir / "config").write_text(config.replace("@DIR@", str(self.dir)))
        self.user = NOBODY if os.getuid() == 0 else None
        if self.user:
            os.chown(self.dir, NOBODY, NOBODY)
        self.process = subprocess.Popen(
            [self.binary, *argv[1:]], cwd=self.dir, user=self.user, group=self.user,
            env={"HALE_DISCOVER": "false", "HALE_TERMINALS": "false"}, stderr=subprocess.DEVNULL,
        )  # fmt: skip
        stack.callback(self.process.wait)
        stack.callback(self.process.kill)

    def cpu_seconds(self) -> float:
        stat = Path(f"/proc/{self.process.pid}/stat").read_text().rsplit(") ", 1)[1].split()
        return (int(stat[11]) + int(stat[12])) / os.sysconf("SC_CLK_TCK")

    def peak_megabytes(self) -> float:
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(status.split("VmHWM:")[1].split()[0]) * 1024 / 1e6


class Hale(Program):
    def __init__(
        self, stack: contextlib.ExitStack, binary: str, interval: int, sections: str
    ) -> None:
        # By default a node saves its baselines every 10 cycles.
        config = (
            '[node]\ndata_dir = "@DIR@/data"\nlisten = "127.0.0.1:0"\n[decision]\nmode = "observe"\n'
            f"[baseline]\nsave_every_seconds = {10 * interval}\n"
            f'[telemetry]\ninterval = "{interval}s"\n{sections}'
        )
        super().__init__(stack, [binary, "node", "--config", "config"], config)
        wait_until("Hale to start", lambda: "series" in self.status())

    def status(self) -> Any:
        return self.ask("status")

    def ask(self, command: str) -> Any:
        argv = [self.binary, "--json", command, "--data-dir", str(self.dir / "data")]
        ended = subprocess.run(argv, capture_output=True, text=True, check=False)
        if not ended.stdout:
            raise OSError(ended.stderr)
        return json.loads(ended.stdout)


class Prometheus(Program):
    def __init__(self, stack: contextlib.ExitStack, config: str) -> None:
        self.port = free_port()
        version = subprocess.check_output(["prometheus", "--version"], stderr=subprocess.STDOUT)
        agent = "--enable-feature=agent" if b"version 2." in version else "--agent"
        argv = [
            "prometheus",
            agent,
            "--config.file=config",
            "--storage.agent.path=data",
        ]
        argv += [
            "--web.enable-remote-write-receiver",
            f"--web.listen-address=127.0.0.1:{self.port}",
        ]
        super().__init__(stack, argv, config)
        wait_until("Prometheus to start", lambda: request(self.port, "/-/ready")[0] == 200)

    def series(self) -> float:
        page = request(self.port, "/metrics")[1].decode()
        return float(page.split("\nprometheus_agent_active_series ")[1].split()[0])


def compare(binary: str, count: int, is_scraped: bool, samples_per_cycle: int) -> None:
    load, interval, port = Load(count), max(1, count // 50_000), free_port()
    with contextlib.ExitStack() as stack:
        exporter = Exporter(load.page())
        stack.callback(exporter.shutdown)
        source, config = (
            f'[telemetry.remote_write]\nlisten = "127.0.0.1:{port}"\n',
            "{}",
        )
        if is_scraped:
            job = {
                "job_name": "shop",
                "static_configs": [{"targets": [f"127.0.0.1:{exporter.server_port}"]}],
            }
            source = exporter.section()
            config = json.dumps(
                {"global": {"scrape_interval": f"{interval}s"}, "scrape_configs": [job]}
            )
        prometheus = Prometheus(stack, config)
        cycle = interval if is_scraped else interval * samples_per_cycle
        hale = Hale(
            stack,
            binary,
            cycle,
            f"{source}[telemetry.limits]\nsource_series = {count}\n",
        )
        programs = {"hale": (hale, port), "prometheus": (prometheus, prometheus.port)}
        written: Counter[str] = Counter()

        def run(cycles: int) -> dict[str, tuple[int, float]]:
            for _ in range(cycles):
                end = time.monotonic() + interval
                load.advance()
                if is_scraped:
                    exporter.page = load.page()
                for samples, body in [] if is_scraped else load.requests():
                    for name, (_, to) in programs.items():
                        written[name] += samples * (request(to, "/api/v1/write", body)[0] == 204)
                time.sleep(max(0, end - time.monotonic()))
            return {
                n: (written[n] + exporter.scrapes[n] * count, p.cpu_seconds())
                for n, (p, _) in programs.items()
            }

        if not is_scraped:
            wait_until(
                "the receiver",
                lambda: request(port, "/api/v1/write", snappy(load.metadata))[0] == 204,
            )
        before, after = run(WARM_UP_CYCLES), run(MEASURED_CYCLES)
        status = hale.status()
        if min(status["series"], prometheus.series()) < count or status["dropped"]:
            shown = {key: status[key] for key in ("series", "dropped", "problems", "sources")}
            raise SystemExit(
                f"the run is invalid: Prometheus has {prometheus.series():.0f} of {count} series, "
                f"and Hale reports {shown}"
            )
        own, peer = ((after[n][0] - before[n][0]) / (after[n][1] - before[n][1]) for n in programs)
        print(
            f"| {'scrape' if is_scraped else 'remote write'} | {count:,} | {own:,.0f} | {peer:,.0f} "
            f"| {own / peer:.2f} | {hale.peak_megabytes():.0f} MB | {prometheus.peak_megabytes():.0f} MB |",
            flush=True,
        )


def bombs(binary: str) -> None:
    """Sends oversized input to a node that has the default limits and a memory cap."""
    gzip_bomb = gzip.compress(bytes(16 << 20)) * 256
    copies = 5_000_000
    snappy_bomb = varint(1 + 64 * copies) + b"\x00a" + b"\xfe\x01\x00" * copies
    labels = [encode_labels({"__name__": "shop:hits", "user": str(n)}) for n in range(250_000)]
    explosion = snappy(encode_series(labels, [1] * len(labels)))
    with contextlib.ExitStack() as stack:
        exporter, port = Exporter(gzip.compress(b"up 1\n")), free_port()
        stack.callback(exporter.shutdown)
        hale = Hale(
            stack,
            binary,
            1,
            f'{exporter.section()}[telemetry.remote_write]\nlisten = "127.0.0.1:{port}"\n',
        )
        cap = ["prlimit", f"--pid={hale.process.pid}", f"--data={MEMORY_CAP}"]
        subprocess.run(cap, check=True, user=hale.user, group=hale.user)
        wait_until("the receiver", lambda: request(port, "/")[0] > 0)
        print(
            f"\n| Input | Result | Time | Peak memory (idle: {hale.peak_megabytes():.0f} MB) |\n| --- | --- | --- | --- |"
        )
        for name, body, encoding, expected in [
            ("gzip, 4 GiB inflated", gzip_bomb, "gzip", 413),
            ("snappy, 320 MB inflated", snappy_bomb, "snappy", 413),
            ("250,000 label values", explosion, "snappy", 400),
        ]:
            start = time.monotonic()
            status = request(port, "/api/v1/write", body, encoding)[0]
            print(
                f"| {name} | {status} | {time.monotonic() - start:.2f} s | {hale.peak_megabytes():.0f} MB |"
            )
            if status != expected:
                raise SystemExit(f"expected status {expected}")
        exporter.page, start = gzip_bomb, time.monotonic()
        wait_until(
            "the scrape to fail",
            lambda: "max_body_bytes" in str(hale.status()["sources"]),
        )
        print(
            f"| scraped gzip, 4 GiB | source fails | {time.monotonic() - start:.2f} s | {hale.peak_megabytes():.0f} MB |"
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--hale", default=os.environ.get("HALE_BIN", "target/dist/hale"))
    parser.add_argument("--series", type=int, nargs="+", default=[10_000, 100_000])
    parser.add_argument(
        "--loads",
        nargs="+",
        choices=["scrape", "write", "bombs"],
        default=["scrape", "write", "bombs"],
    )
    parser.add_argument("--samples-per-cycle", type=int, default=1, help="for remote write")
    args = parser.parse_args()
    if not shutil.which(args.hale) or not shutil.which("prometheus"):
        raise SystemExit(
            "the benchmark needs prometheus, and Hale from `cargo build --profile dist`"
        )
    print(
        "| Load | Series | Hale, samples per CPU-second | Prometheus | Ratio | Hale, peak memory | Prometheus |"
    )
    print("| --- | --- | --- | --- | --- | --- | --- |")
    for load in [load for load in args.loads if load != "bombs"]:
        for count in args.series:
            compare(args.hale, count, load == "scrape", args.samples_per_cycle)
    if "bombs" in args.loads:
        bombs(args.hale)


if __name__ == "__main__":
    main()
