"""Test hosts: systemd containers on one bridge."""

import json
import os
import subprocess
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

REPOSITORY = Path(__file__).resolve().parents[2]
TIMEOUT = 120
# The address of the test's own servers.
GATEWAY = "10.213.0.1"
ENVIRONMENT = {
    "PATH": "/usr/sbin:/usr/bin:/sbin:/bin",
    "HOME": "/root",
    "DEBIAN_FRONTEND": "noninteractive",
}


class FailureError(Exception):
    """A check failed."""


def require(holds: object, what: object) -> None:
    if not holds:
        raise FailureError(what)


def run(*argv: str | Path, stdin: str = "", env: dict[str, str] | None = None) -> str:
    """Runs a program that must succeed, and returns its standard output."""
    ended = subprocess.run(
        argv, input=stdin, env=env, capture_output=True, text=True, timeout=TIMEOUT, check=False
    )
    require(ended.returncode == 0, f"{argv[-1]}: {ended.returncode}\n{ended.stdout}{ended.stderr}")
    return ended.stdout


def eventually(check: Callable[[], object]) -> None:
    """Repeats a check until it raises no failure."""
    deadline = time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        with suppress(FailureError):
            check()
            return
        time.sleep(0.3)
    check()


def create_bridge() -> None:
    commands = f"link add br0 type bridge\naddr add {GATEWAY}/24 dev br0\nlink set br0 up\n"
    run("ip", "-batch", "-", stdin=commands + "link set lo up\n")


def find_systemd(pid: int) -> int | None:
    with suppress(OSError):
        if Path(f"/proc/{pid}/comm").read_text() == "systemd\n":
            return pid
        for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
            if found := find_systemd(int(child)):
                return found
    return None


def remove_cgroups(name: str) -> None:
    top = Path("/sys/fs/cgroup")
    for group in [*top.glob(f"hale-gallery/{name}"), *top.glob(f"*/hale-gallery/{name}")]:
        for directory, _, _ in os.walk(group, topdown=False):
            with suppress(OSError):
                Path(directory).rmdir()
        require(not group.exists(), f"{group} is still in use")


class World:
    """What one test starts. `case` holds the release's files, and is /case on each host."""

    def __init__(self, image: Path, case: Path, stack: ExitStack) -> None:
        self.image = image
        self.case = case
        self.stack = stack
        self.scratch = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.hosts: list[Host] = []

    def spawn(self, *argv: str | Path) -> int:
        """Starts a program that ends with the test."""
        process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", *argv],
            cwd=self.scratch,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        return process.pid


class Host:
    """A booted Debian host with an address on the bridge."""

    def __init__(self, world: World) -> None:
        number = len(world.hosts) + 1
        self.name = f"host-{number}"
        self.address = f"10.213.0.{number + 1}"
        machine = f"hale-install-{os.getpid()}x{number}"
        disk, no_binary = world.scratch / self.name, world.scratch / "empty"
        disk.mkdir()
        no_binary.touch()
        world.stack.callback(eventually, lambda: remove_cgroups(machine))
        boot = REPOSITORY / "tests/gallery/boot"
        pid = world.spawn(boot, machine, world.image, "4g", disk, world.case, no_binary)
        eventually(lambda: require(find_systemd(pid), "systemd did not start"))
        self.pid = str(find_systemd(pid))
        self.wait("systemctl is-system-running --wait | grep -E 'running|degraded' || false")
        self.sh(f"hostname {self.name}; systemctl reset-failed")
        link = f"v{self.pid}"
        outside = f"link add {link} up master br0 type veth peer name eth0 netns {self.pid}\n"
        run("ip", "-batch", "-", stdin=outside)
        inside = f"addr add {self.address}/24 dev eth0\nlink set eth0 up\n"
        run("nsenter", "--target", self.pid, "--net", "ip", "-batch", "-", stdin=inside)
        world.hosts.append(self)

    def sh(self, script: str, stdin: str = "") -> str:
        """Runs a script as root. It stops at the first command that fails."""
        enter = ("nsenter", "--target", self.pid, "--all")
        return run(*enter, "bash", "-ec", script, stdin=stdin, env=ENVIRONMENT)

    def wait(self, script: str) -> None:
        eventually(lambda: self.sh(script))

    def json(self, script: str) -> Any:
        return json.loads(self.sh(script))

    def write(self, path: str, text: str) -> None:
        self.sh(f"install -D -m 644 /dev/null {path}; cat > {path}", stdin=text)

    def main_pid(self, unit: str) -> str:
        return self.sh(f"systemctl show --value -p MainPID {unit}").strip()

    def wait_until_ready(self) -> None:
        self.wait("curl -fsS http://127.0.0.1:7117/readyz")
