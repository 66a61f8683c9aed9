"""The image's file system, run as a privileged container on a test host."""

import json
import shlex

from host import Host, World, require, run

SHOP_UNIT = "[Service]\nExecStart=/bin/sleep infinity\n"
CONFIG = """\
[services.shop]
unit = "shop.service"
[telemetry]
interval = "1s"
kernel = false
[[baseline.overrides]]
series = "{system,process}.*"
ignore = true
"""
PLAYBOOK = """\
metadata:
  name: shop_config_repair
  version: "1.0.0"
  summary: Repair the shop's configuration.
  description: >
    The shop accepts no orders because its configuration file sets the number of workers to zero.
    Sets the number of workers in that file again, and checks that the file has the new value.
  idempotent: true
  services: [shop]
steps:
  - name: set_workers
    type: file
    operation: edit
    path: /etc/shop.conf
    pattern: "^workers"
    line: "workers 4"
  - { name: record_cgroup, type: command, argv: [cp, /proc/self/cgroup, /srv/step.cgroup] }
verification:
  - { name: has_workers, type: command, argv: [grep, "workers 4", /etc/shop.conf] }
no_rollback_reason: The old value is invalid.
"""


def unpack(world: World) -> dict[str, list[str]]:
    """Unpacks the image to /case/bundle, and returns its process settings."""
    bundle = world.case / "bundle"
    if not bundle.exists():
        run("tar", "-C", world.scratch, "-xf", next(world.case.glob("*.oci.tar")))
        tag = run("umoci", "list", "--layout", world.scratch).strip()
        run("umoci", "unpack", "--image", f"{world.scratch}:{tag}", bundle)
    process: dict[str, list[str]] = json.loads((bundle / "config.json").read_text())["process"]
    return process


class Container:
    """A running container. The transient unit `container` stands in for the engine."""

    def __init__(self, host: Host, argv: list[str], env: list[str], mounts: list[str]) -> None:
        self.host = host
        self.env = ["env", "-i", *env]
        command = shlex.join(["/case/contain", *mounts, "--", *self.env, *argv])
        # systemd would expand the variables of a script.
        command = command.replace("$", "$$")
        host.sh(f"systemd-run --unit container -p KillMode=mixed {command}")
        host.wait_until_ready()

    def exec(self, command: str) -> str:
        """Returns the script that runs a command in the container."""
        pid = self.host.main_pid("container")
        return f"nsenter --target {pid} --mount {shlex.join(self.env)} {command}"

    def stop(self) -> None:
        self.host.sh("systemctl stop container; [ -z $(pgrep -x hale) ]")
        self.host.sh("[ $(systemctl is-failed container) != failed ]")


def start_shop(host: Host) -> None:
    host.write("/etc/systemd/system/shop.service", SHOP_UNIT)
    host.write("/etc/shop.conf", "workers 0\n")
    host.sh("systemctl daemon-reload; systemctl start shop")


def check_repairs(container: Container) -> None:
    """The node restarts the host's unit by itself, and a playbook edits the host's file."""
    host = container.host
    host.wait(container.exec(f"hale metrics {host.name} | grep shop"))
    host.sh("systemctl kill --signal KILL shop")
    host.wait(container.exec("hale incidents --state all --json | grep '\"success\"'"))
    host.sh("systemctl is-active shop")
    host.wait(container.exec("hale playbook show shop_config_repair"))
    host.sh(container.exec("hale playbook run shop_config_repair --service shop"))
    host.wait("grep -x 'workers 4' /etc/shop.conf; grep hale-step- /srv/step.cgroup")
    host.sh(container.exec("hale audit verify"))


def test_container(world: World) -> None:
    process = unpack(world)
    bundle = (world.case / "bundle/rootfs/etc/ssl/certs/ca-certificates.crt").read_text()
    require(bundle.count("BEGIN CERTIFICATE") > 100, "the image has no certificate authorities")
    host = Host(world)
    Container(host, process["args"], process["env"], []).stop()
    host.sh("[ ! -e /var/lib/hale ]")

    for engine, cause in [
        ("unshare --pid --fork --mount-proc /case/contain --", "PID namespace"),
        ("/case/contain -- setpriv --bounding-set -sys_admin", "privileged"),
    ]:
        said = host.sh(f"! {engine} hale-on-host node 2>&1")
        require(cause in said, said)

    start_shop(host)
    playbooks = '[playbooks]\ndirectory = "/run/hale/container/etc/hale/playbooks"\n'
    host.write("/srv/volume/hale.toml", CONFIG + playbooks)
    host.write("/srv/volume/playbooks/repair.yaml", PLAYBOOK)
    host.sh("mkdir /var/lib/hale")
    argv = ["hale-on-host", "node", "--config", "/run/hale/container/etc/hale/hale.toml"]
    mounts = ["/srv/volume:/etc/hale", "/var/lib/hale:/var/lib/hale"]
    container = Container(host, argv, process["env"], mounts)
    check_repairs(container)

    said = host.sh(f"! {container.exec('hale-on-host node')} 2>&1")
    require("another Hale container" in said, said)
    host.sh(container.exec(f"hale-on-host config check {argv[-1]}"))
    host.sh("systemctl kill --kill-who main --signal HUP container")
    host.wait("journalctl -u container | grep -i reload")
    container.stop()
    host.sh("[ ! -L /run/hale/container ]")
