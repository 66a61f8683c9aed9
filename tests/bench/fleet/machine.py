"""Starts and measures processes, and checks that this machine has room for more of them."""

import ctypes
import os
import resource
import shutil
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

NOBODY = 65534
CLONE_NEWNET = 0x40000000
FIRST_PORT = 10000
RESERVED_DISK_MB = 1000
RESERVED_THREADS = 500
# Real voters have hosts of their own, so the other nodes must not starve them.
GROUP_NICENESS, MEMBER_NICENESS = -15, 5


class Stopped(Exception):
    """The cluster cannot be measured any further."""


class TooSmall(Stopped):
    """The machine lacks a resource."""


class Cost(NamedTuple):
    memory_mb: float
    disk_mb: float
    threads: float


def enter_own_network() -> None:
    """Keeps the table of TCP sockets small. The nodes share it, while real hosts would not."""
    # The first setting applies to the namespaces that are created from this one, since Linux 6.1.
    for setting, value in (("tcp_child_ehash_entries", 1024), ("tcp_max_tw_buckets", 0)):
        if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "cannot create a network namespace")
        if (path := Path("/proc/sys/net/ipv4", setting)).exists():
            path.write_text(str(value))
    subprocess.check_call(["ip", "link", "set", "lo", "up"])


def directory(path: Path) -> Path:
    """Creates a directory for the user who runs the nodes."""
    path.mkdir(mode=0o700)
    os.chown(path, NOBODY, NOBODY)
    return path


def start(
    home: Path, log: Path, argv: list[str], env: dict[str, str], niceness: int = GROUP_NICENESS
) -> "subprocess.Popen[bytes]":
    """Starts an unprivileged process, which the kernel ends even if the benchmark is killed.

    As on a host of its own, it does not see the processes of other nodes.
    """
    nice = ["nice", f"--adjustment={niceness - os.getpriority(os.PRIO_PROCESS, 0)}"]
    tie = ["setpriv", "--pdeathsig", "KILL"]
    alone = ["unshare", "--pid", "--mount-proc", "--kill-child"]
    user = [f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
    with open(log, "ab") as output:
        process = subprocess.Popen(
            [*nice, *tie, *alone, *tie, *user, *argv],
            cwd=home,
            env=env | {"HOME": str(home), "PATH": "/usr/sbin:/usr/bin:/bin"},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )

    # With autogroups, a thread's priority counts only within its session.
    with suppress(FileNotFoundError, ProcessLookupError):
        Path(f"/proc/{process.pid}/autogroup").write_text(str(niceness))
    return process


def free_ports() -> Iterator[int]:
    """Yields ports that are free for TCP and UDP and that the kernel never assigns to a client."""
    low, high = map(int, Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split())
    for port in (*range(FIRST_PORT, low), *range(high + 1, 65536)):
        try:
            for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
                with socket.socket(socket.AF_INET, kind) as probe:
                    probe.bind(("127.0.0.1", port))
        except OSError:
            continue
        yield port
    raise TooSmall("no port outside net.ipv4.ip_local_port_range is free")


def field(path: Path | str, name: str) -> int:
    """Returns the number that follows a name in a file such as /proc/meminfo."""
    words = Path(path).read_text().split()
    if name not in words:
        raise ProcessLookupError(f"{path} has no {name}")
    return int(words[words.index(name) + 1])


def cpu_seconds(pid: int) -> float:
    """Reads the clock of clock_getcpuclockid(3). /proc counts in 10 ms, too coarse when idle."""
    return time.clock_gettime((~pid << 3) | 2)


def idle_seconds() -> float:
    """Returns how long the cores have been idle, on average."""
    cores = os.sched_getaffinity(0)
    rows = {row.split()[0]: row.split() for row in Path("/proc/stat").read_text().splitlines()}
    ticks = sum(int(n) for core in cores for n in rows[f"cpu{core}"][4:6])
    return ticks / os.sysconf("SC_CLK_TCK") / len(cores)


def memory_mb(pid: int, kind: str) -> float:
    return field(f"/proc/{pid}/smaps_rollup", f"{kind}:") * 1024 / 1e6


def cost(pid: int, home: Path) -> Cost:
    blocks = 0
    for parent, _, names in os.walk(home):
        for name in names:
            with suppress(FileNotFoundError):
                blocks += Path(parent, name).lstat().st_blocks
    threads = field(f"/proc/{pid}/status", "Threads:")
    return Cost(memory_mb(pid, "Pss"), blocks * 512 / 1e6, threads)


def cgroup_room(controller: str, limit: str, used: str) -> Iterator[tuple[Path, int]]:
    """Yields each control group that limits this process, with what is left of its limit."""
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, name, path = line.split(":", 2)
        if name in (controller, ""):
            for level in (Path(path), *Path(path).parents):
                group = Path(f"/sys/fs/cgroup/{name}{level}")
                # A group without a limit lacks the file, or has "max" in it.
                with suppress(OSError, ValueError):
                    yield group, int((group / limit).read_text()) - int((group / used).read_text())


def free_memory_mb() -> float:
    free = [field("/proc/meminfo", "MemAvailable:") * 1024]
    for limit, used, cache in (
        ("memory.max", "memory.current", "inactive_file"),
        ("memory.limit_in_bytes", "memory.usage_in_bytes", "total_inactive_file"),
    ):
        groups = cgroup_room("memory", limit, used)
        free += (room + field(group / "memory.stat", cache) for group, room in groups)
    return min(free) / 1e6


def free_threads() -> int:
    running = int(Path("/proc/loadavg").read_text().split()[3].split("/")[1])
    limits = [int(Path("/proc/sys/kernel", n).read_text()) for n in ("pid_max", "threads-max")]
    if (own := resource.getrlimit(resource.RLIMIT_NPROC)[0]) != resource.RLIM_INFINITY:
        limits.append(own)
    groups = cgroup_room("pids", "pids.max", "pids.current")
    return min([min(limits) - running, *(room for _, room in groups)])


def require_room(top: Path, nodes: int, each: Cost, reserve_mb: int) -> None:
    """Raises TooSmall unless this many more nodes fit beside the reserves."""
    for what, free, needed in (
        ("MB of memory", free_memory_mb(), nodes * each.memory_mb + reserve_mb),
        ("MB of disk", shutil.disk_usage(top).free / 1e6, nodes * each.disk_mb + RESERVED_DISK_MB),
        ("threads", free_threads(), nodes * each.threads + RESERVED_THREADS),
    ):
        if free < needed:
            who = f"a wave of {nodes} and the reserve need" if nodes else "the reserve is"
            raise TooSmall(
                f"the machine is too small: {free:.0f} {what} are free, and {who} {needed:.0f}"
            )


def require_files(nodes: int) -> None:
    """Raises the limit of open files, because every serf agent may connect to one seed at once."""
    needed = 2 * nodes + 100
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard < needed:
        raise TooSmall(f"{nodes} nodes need {needed} open files, but `ulimit -Hn` is {hard}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, needed), hard))
