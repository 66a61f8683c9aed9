"""Drives a Hale binary: its command line, and a node with its HTTP API."""

import http.client
import json
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path

import sandbox
from checks import WAIT_TIMEOUT, Failure, Fatal, require, require_equal, wait_for

# A node remediates its host, so it must not react to the machine that runs the tests.
BASE_CONFIG = """\
[node]
host = "{name}"
environment = "test"
tags = {{ role = "web" }}
data_dir = "{name}"
listen = "127.0.0.1:{port}"

[[baseline.overrides]]
series = "system.*"
ignore = true

[[baseline.overrides]]
series = "process.*"
ignore = true

# The stored baselines are from an idle machine, so a busy one would open an incident.
[[baseline.overrides]]
series = "health.latency_seconds"
ignore = true

[telemetry]
interval = "{interval}"
kernel = false
systemd = false
"""


class Hale:
    """A binary, the directory that it runs in, and how far its clock is behind."""

    def __init__(self, binary: Path, directory: Path, lag: timedelta = timedelta()):
        self.binary = binary
        self.directory = sandbox.hand_over(directory)
        self.lag = lag

    def now(self) -> datetime:
        return datetime.now(UTC) - self.lag

    def process_options(self) -> dict:
        options = sandbox.process_options(self.directory)
        if self.lag:
            libraries = list(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
            require(bool(libraries), "libfaketime is not installed: run tests/set-up")
            options["env"] |= {
                "LD_PRELOAD": str(libraries[0]),
                "FAKETIME": f"{-self.lag.total_seconds():+.0f}",
                "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            }
        return options

    def run(self, *args: str, timeout: float = WAIT_TIMEOUT) -> subprocess.CompletedProcess:
        return subprocess.run(
            [self.binary, *args],
            capture_output=True,
            encoding="utf-8",
            timeout=timeout,
            check=False,
            **self.process_options(),
        )

    def text(self, *args: str, codes=(0,), timeout: float = WAIT_TIMEOUT) -> str:
        result = self.run(*args, timeout=timeout)
        output = (result.stderr + result.stdout)[:2000]
        message = f"`hale {' '.join(args)}` exited with {result.returncode}: {output}"
        require(result.returncode in codes, message)
        return result.stdout

    def json(self, *args: str, codes=(0,), timeout: float = WAIT_TIMEOUT):
        return json.loads(self.text(*args, "--json", codes=codes, timeout=timeout))

    def version(self) -> str:
        return self.text("--version").split()[1]


class Node:
    """A node whose number selects its ports. Its data directory has its host name."""

    def __init__(self, hale: Hale, name: str, number: int, config: str, interval="250ms"):
        self.hale = hale
        self.name = name
        self.port = 7200 + number
        self.bind = f"127.0.0.1:{7300 + number}"
        self.config = f"{name}.toml"
        self.data = hale.directory / name
        self.log = hale.directory / f"{name}.log"
        self.process = None
        self.base_config = BASE_CONFIG.format(name=name, port=self.port, interval=interval)
        self.configure(config)

    def configure(self, config: str) -> None:
        (self.hale.directory / self.config).write_text(self.base_config + config)

    def spawn(self, *args: str) -> None:
        """Starts `hale node`, or the given command, without waiting for it."""
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                [self.hale.binary, *(args or ["node"]), "--config", self.config],
                stdout=log,
                stderr=log,
                **self.hale.process_options(),
            )

    def wait_ready(self) -> None:
        try:
            wait_for("readiness", lambda: self.request("GET", "/readyz")[0] == 200)
        except Failure as error:
            raise Fatal(f"{self.name} is not ready: {error}\n{self._log_tail()}") from None

    def start(self, *args: str) -> None:
        self.spawn(*args)
        self.wait_ready()

    def stop(self) -> None:
        self.require_running()
        self.process.terminate()
        require_equal(f"exit code of {self.name}", self.process.wait(WAIT_TIMEOUT), 0)

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def require_running(self) -> None:
        code = self.process.poll()
        if code is not None:
            raise Fatal(f"{self.name} exited with {code}:\n{self._log_tail()}")

    def _log_tail(self) -> str:
        return "\n".join(self.log.read_text(errors="replace").splitlines()[-20:])

    def request(self, method: str, path: str, body=None, token=None) -> tuple[int, bytes]:
        """Returns a response's status and body. Raises `Failure` if there is none."""
        self.require_running()
        connection = http.client.HTTPConnection("127.0.0.1", self.port, WAIT_TIMEOUT)
        try:
            token = token or (self.data / "api.token").read_text().strip()
            headers = {"Authorization": f"Bearer {token}"}
            if body is not None:
                headers["Content-Type"] = "application/json"
                body = json.dumps(body)
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return response.status, response.read()
        except (OSError, http.client.HTTPException) as error:
            raise Failure(f"{method} {path} on {self.name}: {error}") from None
        finally:
            connection.close()

    def fetch(self, method: str, path: str, body=None) -> bytes:
        status, content = self.request(method, path, body)
        message = f"{method} {path} on {self.name}: {status} {content[:500]!r}"
        require(200 <= status < 300, message)
        return content

    def get(self, path: str):
        return json.loads(self.fetch("GET", path))

    def cli(self, *args: str, codes=(0,)):
        """Runs a command against this node and returns its `--json` output."""
        return self.hale.json(*args, "--data-dir", self.name, codes=codes)

    def entries(self) -> list[bytes]:
        """Returns the audit log's entries as the export has them."""
        return entry_lines(self.fetch("GET", "/v1/audit/export"))


def entry_lines(export: bytes) -> list[bytes]:
    """Returns an export's lines without the header and the checkpoint."""
    return [line for line in export.splitlines() if "index" in json.loads(line)]
