"""One host: a systemd container on the gallery's image."""

import contextlib
import itertools
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
GALLERY = ROOT / "tests/gallery"
CGROUPS = Path("/sys/fs/cgroup")
# Timeouts only detect hangs, so they allow for a busy machine.
TIMEOUT = 180
SERIALS = itertools.count()


def wait_for(what, poll, timeout=TIMEOUT):
    """Returns the first true result of `poll`."""
    until = time.monotonic() + timeout
    while not (result := poll()):
        if time.monotonic() > until:
            raise TimeoutError(f"timed out after {timeout} s waiting until {what}")
        time.sleep(1)
    return result


@dataclass
class Parts:
    """The inputs that all hosts share."""

    hale: Path
    image: Path
    driver: Path | None = None

    @classmethod
    def install(cls):
        """Finds the binary, and downloads what is not in the cache yet."""
        target = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
        hale = Path(os.environ.get("HALE_BIN", target / "debug/hale")).resolve()
        if not hale.is_file():
            sys.exit(f"{hale} does not exist; run `cargo build` or set HALE_BIN")
        image = Path(subprocess.check_output([GALLERY / "image"], text=True).strip())
        subprocess.check_call([GALLERY / "install-gunicorn"])
        driver = image.parent / "pg8000"
        if not driver.exists():
            with tempfile.TemporaryDirectory(dir=image.parent) as scratch:
                subprocess.check_call([sys.executable, "-m", "venv", scratch])
                pip = [f"{scratch}/bin/pip", "install", "--quiet", "--target", f"{scratch}/new"]
                subprocess.check_call([*pip, "pg8000==1.31.*"], umask=0o022)
                os.rename(f"{scratch}/new", driver)
        return cls(hale, image, driver)


class Host:
    """A running host. It is killed when the thread that created it ends."""

    def __init__(self, name, address, parts, scratch, disk="2g"):
        self.name, self.address = name, address
        self.leader = None
        self.env = {"PATH": "/usr/local/bin:/usr/sbin:/usr/bin", "HOME": "/root", "LANG": "C.UTF-8"}
        # The gallery removes control groups with such a name if their runner was killed.
        self.machine = f"hale-gallery-{os.getpid()}x{next(SERIALS)}"
        self.console = scratch / f"{name}.console"
        (scratch / name).mkdir()
        inputs = [parts.image, disk, scratch / name, scratch / "case", parts.hale]
        with self.console.open("w") as console:
            self.container = subprocess.Popen(
                [GALLERY / "boot", self.machine, *inputs],
                env=os.environ | {"HALE_GALLERY_HOSTNAME": name},
                stdin=subprocess.DEVNULL,
                stdout=console,
                stderr=console,
                start_new_session=True,
            )

    def wait_for_systemd(self):
        self.leader = wait_for(f"systemd starts on {self.name}", self._find_systemd)

    def wait_until_booted(self):
        self.wait_for_systemd()
        self.wait_until("[[ $(systemctl is-system-running --wait) =~ ^(running|degraded)$ ]]")

    def _find_systemd(self):
        if not self.is_running():
            raise RuntimeError(f"cannot boot {self.name}: {self.console.read_text()}")
        pending = [self.container.pid]
        while pending:
            pid = pending.pop()
            with contextlib.suppress(OSError):
                if Path(f"/proc/{pid}/comm").read_text() == "systemd\n":
                    return pid
                pending += Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        return None

    def is_running(self):
        return self.container.poll() is None

    def attempt(self, script, stdin="", timeout=TIMEOUT):
        """Runs a shell script as root, and returns the completed process."""
        if not self.is_running():
            raise RuntimeError(f"{self.name} is off")
        enter = ["nsenter", "--target", self.leader, "--all", "--wd"]
        command = [*enter, "timeout", "--kill-after=5", str(timeout), "bash", "-ec", script]
        pipes = dict.fromkeys(["stdin", "stdout", "stderr"], subprocess.PIPE)

        # A host that shuts down stops all its processes, and nsenter stops with its child. The host
        # cannot end until nsenter continues and collects that child.
        process = subprocess.Popen(command, env=self.env, errors="replace", **pipes)
        with ThreadPoolExecutor(1) as pool:
            output = pool.submit(process.communicate, stdin)
            while wait([output], timeout=5).not_done:
                process.send_signal(signal.SIGCONT)
        return subprocess.CompletedProcess(command, process.returncode, *output.result())

    def run(self, script, stdin=""):
        """Runs a shell script that must succeed, and returns its output."""
        ended = self.attempt(script, stdin)
        if ended.returncode != 0:
            output = ended.stdout + ended.stderr
            raise RuntimeError(
                f"`{script}` exited with {ended.returncode} on {self.name}: {output}"
            )
        return ended.stdout

    def wait_until(self, script):
        """Repeats a shell script until it succeeds, and returns its output."""

        def success():
            ended = self.attempt(script)
            return ended.returncode == 0 and ended

        return wait_for(f"`{script}` succeeds on {self.name}", success).stdout

    def write(self, path, text):
        self.run(f"install -D --mode=644 /dev/stdin {path}", text)

    def hale(self, arguments):
        """Runs `hale` as the cluster's admin, and returns its JSON output."""
        return json.loads(self.run(f"hale {arguments} --json"))

    def crash(self, unit):
        self.run(f"systemctl kill --kill-whom=main --signal=KILL {unit}")

    def starts(self, unit):
        """Returns how often a unit has been started."""
        return self.run(f"journalctl --unit {unit} --output cat").count(f"Started {unit}.service")

    def power_off(self):
        """Kills every process of the host at once. Its disk is lost."""
        self.container.kill()
        self.container.wait()
        wait_for(f"the control groups of {self.name} are empty", self._remove_groups)

    def _remove_groups(self):
        groups = [tree / "hale-gallery" / self.machine for tree in [CGROUPS, *CGROUPS.iterdir()]]
        for group in filter(Path.exists, groups):
            # The parent is empty only after the last host.
            for directory in [*(d for d, _, _ in os.walk(group, topdown=False)), group.parent]:
                with contextlib.suppress(OSError):
                    os.rmdir(directory)
        return not any(group.exists() for group in groups)
