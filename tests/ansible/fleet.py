"""The hosts, their inventory, and runs of the example playbook."""

import json
import os
import re
import signal
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from host import REPOSITORY, Host, World, require, run

# It only detects a hang, so it allows for a busy machine.
PLAY_TIMEOUT = 1800
RECAP = re.compile(r"^(\S+) +: ok=\d+ +changed=(\d+) +unreachable=\d+ +failed=(\d+)", re.MULTILINE)
# The message that systemd logs when it begins to stop a unit.
STOPPING = "MESSAGE_ID=de5b426a63be47a7b6ac3eaac82e2f6f"
ENVIRONMENT = {
    "LC_ALL": "C.UTF-8",
    "PYTHONDONTWRITEBYTECODE": "1",
    "ANSIBLE_SSH_EXECUTABLE": str(Path(__file__).with_name("enter")),
    "ANSIBLE_SSH_TRANSFER_METHOD": "piped",
    "ANSIBLE_PIPELINING": "true",
    "ANSIBLE_REMOTE_USER": "root",
    "ANSIBLE_PYTHON_INTERPRETER": "/usr/bin/python3",
}


@dataclass
class Play:
    """The result of one run."""

    output: str
    changed: set[str]
    failed: set[str]


class Fleet:
    """`variables` are those of the group, and `host_variables` override them."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.hosts: dict[str, Host] = {}
        self.variables: dict[str, Any] = {}
        self.host_variables: dict[str, dict[str, Any]] = {}
        self.directory = world.scratch / "inventory"
        (self.directory / "group_vars").mkdir(parents=True)
        self.tokens = self.directory / ".hale/hale"
        self.outputs: list[str] = []
        password = world.scratch / "vault-password"
        password.write_text("password")
        self.environment = ENVIRONMENT | {
            "PATH": os.environ["PATH"],
            "HOME": str(world.scratch),
            "ANSIBLE_VAULT_PASSWORD_FILE": str(password),
        }

    def encrypt(self, text: str) -> str:
        """Returns a vault's string as a YAML value."""
        vault = run("ansible-vault", "encrypt", stdin=text, env=self.environment)
        return f"!vault {json.dumps(vault)}"

    def add(self, **variables: str) -> Host:
        host = Host(self.world)
        self.hosts[host.name] = host
        self.host_variables[host.name] = dict(variables)
        return host

    def rebuild(self, name: str) -> None:
        """Kills a host, and gives its name and address to a blank one."""
        old, new = self.hosts[name], Host(self.world)
        os.kill(int(old.pid), signal.SIGKILL)
        new.name, new.address = old.name, old.address
        new.sh(f"hostname {name}; ip addr flush dev eth0; ip addr add {old.address}/24 dev eth0")
        self.hosts[name] = new

    def play(self, *options: str, unreachable: tuple[str, ...] = ()) -> Play:
        """Runs the playbook as verbosely as a user might, so that leaks show."""
        hosts = {
            name: {"ansible_host": "off" if name in unreachable else host.pid}
            | {"hale_address": host.address}
            | self.host_variables[name]
            for name, host in self.hosts.items()
        }
        inventory = {"hale": {"hosts": hosts, "vars": self.variables}}
        (self.directory / "hosts.json").write_text(json.dumps(inventory))
        playbook = REPOSITORY / "deploy/ansible/site.yml"
        ended = subprocess.run(
            ["ansible-playbook", "-vvv", "--diff", "-i", self.directory, playbook, *options],
            env=self.environment,
            input="",
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=PLAY_TIMEOUT,
            check=False,
        )
        self.outputs.append(ended.stdout)
        recap = RECAP.findall(ended.stdout)
        failed = {name for name, _, count in recap if count != "0"}
        require(recap and (failed or ended.returncode == 0), "ansible-playbook broke off")
        return Play(ended.stdout, {name for name, count, _ in recap if count != "0"}, failed)

    def apply(self, *options: str) -> Play:
        play = self.play(*options)
        require(not play.failed, f"the play failed on {sorted(play.failed)}")
        return play

    def refused(self, reason: str, *options: str, unreachable: tuple[str, ...] = ()) -> Play:
        play = self.play(*options, unreachable=unreachable)
        messages = re.findall(r"^fatal: .*?^}", play.output, re.MULTILINE | re.DOTALL)
        require(play.failed and reason in "".join(messages), f"no failure says {reason!r}")
        return play

    def token(self, user: str) -> str:
        return (self.tokens / f"{user}.token").read_text().strip()

    def hale(self, arguments: str, user: str = "admin") -> Any:
        """Runs a command that must succeed on a host that no step rebuilds."""
        script = f"HALE_TOKEN=$(cat) hale {arguments} --json"
        return json.loads(self.hosts["host-2"].sh(script, stdin=self.token(user)))

    def invocations(self) -> dict[str, str]:
        """Returns an ID for each host that changes whenever its node is started."""
        script = "systemctl show --value --property InvocationID hale"
        return {name: host.sh(script) for name, host in self.hosts.items()}

    def apply_in_turn(self) -> None:
        """Runs a play that must restart each node once, after the one before has become ready."""
        began = time.time()
        self.apply()
        spans = []
        for host in self.hosts.values():
            log = host.sh(f"journalctl -q -o short-unix -S @{began:f} UNIT=hale.service {STOPPING}")
            require(len(log.splitlines()) == 1, f"{host.name} did not restart once:\n{log}")
            # The role writes this file once the node is ready.
            ready = float(host.sh("date -r /etc/hale/ansible.json +%s.%N"))
            spans.append((float(log.split()[0]), ready))
        times = [moment for span in sorted(spans) for moment in span]
        require(times == sorted(times), f"the restarts overlap: {sorted(spans)}")
