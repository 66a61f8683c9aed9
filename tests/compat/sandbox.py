"""Runs a script in its own network, PID, mount and UTS namespaces.

The recorded nodes dial the ports in their data directories, so they need a private loopback
interface. The PID namespace ends every process when the script exits.
"""

import fcntl
import os
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
from pathlib import Path

SCRATCH_VARIABLE = "COMPAT_SCRATCH"
HOSTNAME = "compat"
NOBODY = 65534
SIOCSIFFLAGS = 0x8914
IFF_UP = 0x1


def enter() -> Path:
    """Restarts the script inside the namespaces and returns its scratch directory."""
    if os.getpid() != 1 or SCRATCH_VARIABLE not in os.environ:
        sys.exit(_run_inside())
    socket.sethostname(HOSTNAME)
    with socket.socket() as handle:
        fcntl.ioctl(handle, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
    os.umask(0o022)
    sys.stdout.reconfigure(line_buffering=True)
    return Path(os.environ[SCRATCH_VARIABLE])


def _run_inside() -> int:
    unshare = ["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--uts", "--pid"]
    unshare += ["--mount-proc", "--kill-child"]
    if os.geteuid() != 0:
        unshare += ["--map-current-user", "--keep-caps"]
    if subprocess.run([*unshare, "true"], check=False).returncode != 0:
        print("cannot create namespaces: run as root, or enable user namespaces")
        print("test result: FAILED. 0 passed; 1 failed; 0 ignored")
        return 1
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with tempfile.TemporaryDirectory(prefix="hale-compat-") as scratch:
        os.chmod(scratch, 0o755)
        return subprocess.call(
            [*unshare, sys.executable, "-B", *sys.argv],
            env={**os.environ, SCRATCH_VARIABLE: scratch},
        )


def install(binary: str, directory: Path) -> Path:
    """Copies a binary to where an unprivileged user can run it."""
    directory.mkdir()
    copy = Path(shutil.copyfile(binary, directory / "hale"))
    copy.chmod(0o755)
    return copy


def hand_over(directory: Path) -> Path:
    """Creates a directory if needed, and gives its tree to the user that runs Hale."""
    directory.mkdir(exist_ok=True)
    if os.geteuid() == 0:
        for path in [directory, *directory.rglob("*")]:
            os.chown(path, NOBODY, NOBODY)
    return directory


def process_options(directory: Path) -> dict:
    """Returns `subprocess` options for an unprivileged process with a clean environment."""
    environment = {"PATH": "/usr/bin:/bin", "USER": "operator", "TZ": "UTC"}
    environment["HALE_DISCOVER"] = "false"
    environment["HALE_TERMINALS"] = "false"
    options = {"cwd": directory, "env": environment, "stdin": subprocess.DEVNULL}
    if os.geteuid() == 0:
        options |= {"user": NOBODY, "group": NOBODY, "extra_groups": []}
    return options
