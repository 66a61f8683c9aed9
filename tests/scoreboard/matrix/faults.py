"""The rows and columns of the matrix: a service as its table describes it, and the generic faults."""

import re
from dataclasses import dataclass, field


@dataclass
class Service:
    name: str
    kind: str
    packages: list[str]
    unit: str
    check: str  # a client's request, which exits with 0 only if the service works
    config: str  # the file that an operator usually edits
    directory: str  # state, logs or content that the service needs
    wrong_edit: str  # a sed script that leaves the file valid, but changes a port
    wrong_file: str = ""  # the file for that script, if it is not `config`
    port: int = 0
    program: str = ""  # the packaged binary that an upgrade breaks, or else
    code: str = ""  # the source file that a deploy breaks in place
    comment: str = "# reviewed"  # a harmless line for `config`
    npm: list[str] = field(default_factory=list)
    setup: str = ""
    pid: str = ""  # these 3 commands replace systemctl for a program under a supervisor
    start: str = ""
    stop: str = ""

    def __post_init__(self) -> None:
        self.wrong_file = self.wrong_file or self.config
        self.pid = self.pid or f"systemctl show --value --property MainPID {self.unit}"
        self.start = self.start or f"systemctl start {self.unit}"
        self.stop = self.stop or f"systemctl stop {self.unit}"

    def owns(self, item: dict[str, str]) -> bool:
        """Returns whether an incident or a message is about this service, or a part of it."""
        # The log lines of a unit that is not watched open an incident of the host.
        return item["service"] in (self.unit, self.name) or f"{self.unit} logs" in item["title"]

    @property
    def restart(self) -> str:
        if self.start.startswith("systemctl"):
            return f"systemctl restart {self.unit}"
        return f"{self.stop}; {self.start}"


@dataclass
class Fault:
    script: str  # must succeed
    then: str = ""  # may fail
    cause: str = ""  # a message names the cause if it matches this pattern
    unharmed: str = "true"  # must still succeed, unless an operator has approved a run


NAMES = ["hang", "kill", "syntax", "stop", "wrong", "owner", "edit", "dropin", "stray", "release"]
CONTROLS = ["edit", "stop"]

# The new version needs a library that is not installed. The old one stays in apt's cache.
UPGRADE = r"""
package=$(dpkg --search {program} | cut -d: -f1)
cd "$(mktemp -d)"
dpkg-repack --generate "$package"
mv dpkg-repack* tree
dpkg-deb -Znone --build tree /var/cache/apt/archives
sed -i 's/libc\.so\.6/libc.so.7/' tree{program}
sed -i '/^Version:/s/$/+next1/' tree/DEBIAN/control
dpkg-deb -Znone --build tree next.deb
DEBIAN_FRONTEND=noninteractive dpkg --force-confold --install next.deb || true
grep -c libc.so.7 {program}
"""


def of(service: Service) -> dict[str, Fault]:
    """Returns the faults that apply to a service."""
    s, drop_ins = service, f"/etc/systemd/system/{service.unit}.service.d"

    def named(path: str) -> str:
        return re.escape(path.rsplit("/", 1)[-1])

    faults = {
        "hang": Fault(f"python3 /case/deadlock.py $({s.pid})", cause=r"\bhung|\bhangs|not respond"),
        "kill": Fault(
            f'pid=$({s.pid}); [ "$pid" -gt 1 ]; kill -KILL "$pid"',
            cause="signal|killed|SIGKILL|crash",
        ),
        "syntax": Fault(f"echo 'oops ) }} \"' >> {s.config}", s.restart, named(s.config)),
        "wrong": Fault(f"sed -i '{s.wrong_edit}' {s.wrong_file}", s.restart, named(s.wrong_file)),
        "owner": Fault(
            f"chown root: {s.directory}; chmod 700 {s.directory}", s.restart, re.escape(s.directory)
        ),
        "dropin": Fault(
            f"mkdir -p {drop_ins}; printf '[Service]\\nWorkingDirectory=/srv/next\\n' > {drop_ins}/override.conf",
            f"systemctl stop {s.unit}; systemctl daemon-reload; systemctl start {s.unit}",
            r"override\.conf",
        ),
        "edit": Fault(
            f"echo '{s.comment}' >> {s.config}; sha256sum {s.config} > /run/{s.name}.sum",
            s.restart,
            unharmed=f"sha256sum --check /run/{s.name}.sum",
        ),
        "stop": Fault(s.stop),
    }
    if s.program:
        faults["release"] = Fault(UPGRADE.format(program=s.program), s.restart, r"\+next1")
    else:
        faults["release"] = Fault(f"echo 'apply_discount();' >> {s.code}", s.restart, named(s.code))
    if s.port:
        listener = f"socat TCP4-LISTEN:{s.port},fork,reuseaddr /dev/null"
        alive = f"ss -Hltnp 'sport = {s.port}' | grep -c socat"
        script = f"{s.stop}; until {alive}; do setsid --fork {listener}; sleep 0.5; done"
        faults["stray"] = Fault(script, s.start, "socat|address (is |already )?in use", alive)
    return faults
