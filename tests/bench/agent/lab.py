"""Starts nodes and services as an unprivileged user, in namespaces that end with the benchmark."""

import atexit
import itertools
import json
import os
import shutil
import signal
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path

NOBODY = 65534
HERE = Path(__file__).resolve().parent
TOP = Path("/tmp/hale-bench")
HALE = str(TOP / "hale")
PORTS = itertools.count(20000)


def enter() -> None:
    """Restarts this script with its own network, processes and /tmp."""
    if os.geteuid() != 0:
        sys.exit("run this as root: it creates namespaces, and starts everything as `nobody`")
    if os.getpid() != 2:
        unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
        # The shell stays as process 1, and reaps the services that detach themselves.
        shell = ["sh", "-c", '"$@"; exit $?', "sh"]
        os.execvp("unshare", [*unshare, *shell, sys.executable, "-B", *sys.argv])
    with open(os.environ.get("HALE_BIN", HERE.parents[2] / "target/dist/hale"), "rb") as binary:
        shop = (HERE / "shop.py").read_text()
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        disk = f"/var/tmp/hale-bench-{time.time_ns()}"
        os.mkdir(disk)
        atexit.register(shutil.rmtree, disk, ignore_errors=True)
        subprocess.run(["mount", "--bind", disk, "/tmp"], check=True)
        directory("")
        with open(HALE, "wb") as copy:
            shutil.copyfileobj(binary, copy)
    os.chmod(HALE, 0o755)
    # Snapshots copy the directory of a service's code, so the node's output must not be in it.
    (directory("code") / "shop.py").write_text(shop)


def directory(name: str) -> Path:
    (path := TOP / name).mkdir()
    os.chown(path, NOBODY, NOBODY)
    return path


def start(home: Path, *argv: str, **env: str) -> "subprocess.Popen[bytes]":
    env |= {"HOME": str(home), "PATH": "/usr/sbin:/usr/bin:/bin"}
    with open(home / "output", "ab") as log:
        return subprocess.Popen(
            argv,
            cwd=home,
            env=env,
            user=NOBODY,
            group=NOBODY,
            extra_groups=[],
            stdout=log,
            stderr=log,
        )


def wait(what: str, holds: Callable[[], object], seconds: float = 120) -> None:
    deadline = time.monotonic() + seconds
    while not holds():
        if time.monotonic() > deadline:
            sys.exit(f"timed out after {seconds} s waiting until {what}")
        time.sleep(0.1)


def fetch(url: str, token: str = "", body: object = None) -> bytes | None:
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    data = None if body is None else json.dumps(body).encode()
    try:
        with urllib.request.urlopen(urllib.request.Request(url, data, headers), timeout=5) as reply:
            return bytes(reply.read())
    except OSError:
        return None


class Shop:
    """A service with a control script."""

    def __init__(self, name: str) -> None:
        self.name, self.home, self.port = name, directory(name), next(PORTS)
        self.url = f"http://127.0.0.1:{self.port}/"
        self.pid_file, self.control = self.home / "pid", self.home / "control"
        self.control.write_text(
            f'#!/bin/sh\n[ "$1" = start ] || {{ kill -9 "$(cat {self.pid_file})"; sleep 0.1; }}\n'
            f'[ "$1" = stop ] && exit 0\n'
            f"setsid /usr/bin/python3 {TOP}/code/shop.py {self.port} {self.pid_file}"
            " >/dev/null 2>&1 &\n"
        )
        self.control.chmod(0o755)
        start(self.home, str(self.control), "start").wait()
        wait(f"{name} responds", self.is_healthy)

    def is_healthy(self) -> bool:
        return fetch(self.url) is not None

    def send(self, fault: signal.Signals) -> None:
        os.kill(int(self.pid_file.read_text()), fault)

    def section(self) -> str:
        return (
            f'[services.{self.name}]\nhealth_url = "{self.url}"\n'
            f'restart_command = ["{self.control}", "restart"]\n'
        )


class Node:
    def __init__(self, name: str, config: str = "") -> None:
        self.name, self.home, self.port = name, directory(name), next(PORTS)
        self.data, self.cluster = self.home / "data", f"127.0.0.1:{self.port}"
        (self.home / "hale.toml").write_text(config)
        self.flags = ["--config", "hale.toml", "--data-dir", str(self.data), "--host", name]

    def run(self, *command: str, **env: str) -> "Node":
        listen = ["--listen", f"127.0.0.1:{self.port}"]
        self.pid = start(self.home, HALE, *command, *self.flags, *listen, **env).pid
        wait(f"{self.name} is ready", lambda: fetch(f"http://127.0.0.1:{self.port}/readyz"))
        return self


def family(pid: int) -> list[int]:
    """Returns a process and its living descendants."""
    lists = Path(f"/proc/{pid}/task").glob("*/children")
    children = [int(child) for path in lists for child in path.read_text().split()]
    return [pid, *(member for child in children for member in family(child))]


def memory_mb(pid: int, field: str) -> float:
    lines = (
        line for p in family(pid) for line in Path(f"/proc/{p}/status").read_text().splitlines()
    )
    return sum(int(line.split()[1]) for line in lines if line.startswith(f"{field}:")) * 1024 / 1e6
