"""A cluster of one database host and some web hosts, on a network of its own."""

import contextlib
import ctypes
import dataclasses
import functools
import json
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from host import ROOT, Host, wait_for
from reboots import reboots_allowed
from receivers import Receivers, say
from traffic import Traffic, status

sys.path.append(str(ROOT / "tests"))
from detection import recorder

CLONE_NEWNET = 0x40000000
SUBNET = "10.77.0"
RUNNER = f"{SUBNET}.1"
MAX_WEB_HOSTS = 200
# Further addresses of the runner, for clients that a server must tell apart.
OUTSIDERS = [f"{SUBNET}.{n}" for n in range(220, 250)]
# The default of `[notify] deadline`, and the time allowed for detection before it starts.
DEADLINE = 60
DETECTION = 10
WARM_UP = 45
JOINING = '[cluster]\nseeds = ["db-1:7118"]\ntoken_file = "/etc/hale/join.token"\n'
# A container cannot read it, which the console would show as a failing source.
NO_KERNEL_LOG = "[telemetry]\nkernel = false\n"
SHOP = '[services.shop]\nunit = "shop.service"\nhealth_url = "http://127.0.0.1:8080/health"\n'


def ip(arguments):
    subprocess.check_call(["ip", *arguments.split()])


@functools.cache
def server_image():
    """Returns the image with more servers. The first call may need the machine's network."""
    return Path(subprocess.check_output([Path(__file__).with_name("image")], text=True).strip())


def each(hosts, action):
    """Applies an action to all hosts at once, and returns the results."""
    with ThreadPoolExecutor(len(hosts)) as pool:
        return list(pool.map(action, hosts))


class Lab(contextlib.ExitStack):
    """The hosts, receivers and customers of a scenario. Leaving the context removes them all."""

    def __init__(self, parts):
        super().__init__()
        self.parts, self.hosts, self.problems = parts, [], []
        self.is_excusable = True
        self.recording = None

    def start(self, web_hosts=2, config="", set_up="/case/set-up-web"):
        """Starts `db` and `web`, and warms up their nodes. Each node also gets `config`."""
        assert 1 <= web_hosts <= MAX_WEB_HOSTS
        self._create_network()
        self._boot(["db-1", *(f"web-{n + 1}" for n in range(web_hosts))])
        self.db, *self.web = self.hosts
        each(self.hosts, lambda h: h.run("/case/set-up-db" if h is self.db else set_up))
        self._warm_up(config)

    def start_alone(self, set_up):
        """Starts one host that is both `db` and `web`, and whose node discovers its services."""
        self._create_network()
        self._boot(["web-1"])
        self.db, self.web = self.hosts[0], self.hosts
        self.db.run(set_up)
        self._warm_up("")

    def start_server(self, set_up, image=None, files=()):
        """Starts and returns one host with more servers, which has no node or customers yet."""
        self.parts = dataclasses.replace(self.parts, image=image or server_image())
        self._create_network()
        for address in OUTSIDERS:
            ip(f"address add {address}/24 dev lab")
        self._boot(["server-1"], files)
        self.db = self.hosts[0]
        self.db.run(set_up)
        return self.db

    def start_servers(self, names, image):
        """Starts and returns hosts without services, nodes or customers. They can reboot."""
        self.parts = dataclasses.replace(self.parts, image=image)
        self.enter_context(reboots_allowed())
        self._create_network()
        for address in OUTSIDERS:
            ip(f"address add {address}/24 dev lab")
        self._boot(names)
        self.db, *self.web = self.hosts
        return self.hosts

    def start_nodes_with_receivers(self):
        """Forms a cluster with the commands that Hale prints. Only notifiers are configured."""
        self._start_receivers()
        for host in self.hosts:
            self._install_node(host, NO_KERNEL_LOG + self.receivers.config())
        admin = self.db.hale(f"init --admin ops --bind {self.db.address}:7118")["admin"]["token"]
        self._start_node(self.db)

        printed = self.db.run(f"HALE_TOKEN={admin} hale token create --uses {len(self.web)} 2>&1")
        command = re.search(r"hale join .*--systemd", printed)
        if not command:
            raise RuntimeError(f"no command joins through the unit: {printed}")
        for host in self.web:
            say(host.name, host.run(f"{command[0]}; hale members"))
        for host in self.hosts:
            host.env["HALE_TOKEN"] = admin
        wait_for("the cluster has 3 voters", lambda: len(self.voters()) >= 3)

    def reboot(self, host):
        """Reboots a host, whose network comes up only after its node has started."""
        old = Path("/proc", host.leader)
        host.attempt("systemctl reboot")
        wait_for(f"{host.name} is down", lambda: not old.exists())
        link = ["ip", "link", "delete", host.name]
        subprocess.run(link, check=False, capture_output=True)
        host.wait_for_systemd()
        host.wait_until("systemctl is-active hale")
        self._connect(host)

    def start_node_with_webhook(self):
        """Starts the node of a single host, with only a signed webhook."""
        self._start_receivers()
        self._install_node(self.db, self.receivers.webhook_config())
        if recorder.DIRECTORY:
            self.recording = recorder.Recorder(self.db, self.parts.hale)
        self._start_node(self.db)

    def _start_receivers(self):
        self.receivers = Receivers(RUNNER)
        self.callback(self.receivers.close)

    def _warm_up(self, config):
        self._start_receivers()
        each(self.web, self.wait_until_serving)
        self.traffic = Traffic(self.web)
        self.callback(self.traffic.close)
        self._form_cluster(self.receivers.config() + config)
        self.step(f"{len(self.hosts)} nodes warm up for {WARM_UP} s")
        time.sleep(WARM_UP)

    def _create_network(self):
        """Moves this thread to a new network namespace, which has no route to the machine's."""
        if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "cannot create a network namespace")
        ip("link set lo up")
        # Without its own address, a bridge takes that of a port and changes it when a host dies.
        ip("link add lab address 02:00:00:00:00:01 up type bridge")
        ip(f"address add {RUNNER}/24 dev lab")

    def _boot(self, names, files=()):
        scratch = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="hale-hosts-")))
        shutil.copytree(Path(__file__).parent / "files", scratch / "case")
        for name in ["restores/fixtures/django/shop", *files]:
            shutil.copy(ROOT / "tests" / name, scratch / "case")
        shutil.copytree(self.parts.driver, scratch / "case/lib")
        for n, name in enumerate(names):
            self.hosts.append(Host(name, f"{SUBNET}.{10 + n}", self.parts, scratch))
            self.callback(self.hosts[-1].power_off)
        table = "".join(f"{host.address} {host.name}\n" for host in self.hosts)
        for host in self.hosts:
            host.wait_until_booted()
            self._connect(host)
            host.write("/etc/hosts", f"127.0.0.1 localhost\n::1 localhost\n{table}")

    def _connect(self, host):
        ip(f"link add {host.name} up master lab type veth peer name eth0 netns {host.leader}")
        host.run(f"ip address add {host.address}/24 dev eth0; ip link set eth0 up")

    def _install_node(self, host, config):
        unit = (ROOT / "deploy/systemd/hale.service").read_text()
        host.write("/etc/systemd/system/hale.service", unit)
        host.write("/etc/hale/hale.toml", config)
        host.run("ln -s /usr/local/bin/hale /usr/bin/hale; systemctl daemon-reload")

    def _form_cluster(self, config):
        for host in self.hosts:
            self._install_node(host, ("" if host is self.db else JOINING + SHOP) + config)
        options = f"--bind {self.db.address}:7118 --config /etc/hale/hale.toml"
        admin = self.db.hale(f"init --admin ops {options}")["admin"]["token"]
        for host in self.hosts:
            host.env["HALE_TOKEN"] = admin
        self._start_node(self.db)
        if len(self.hosts) == 1:
            return
        token = self.db.hale(f"token create --uses {len(self.web)}")["token"]
        for host in self.web:
            host.run("install --mode=600 /dev/stdin /etc/hale/join.token", token)
        each(self.web, self._start_node)
        if len(self.hosts) >= 3:
            wait_for("the cluster has 3 voters", lambda: len(self.voters()) >= 3)

    def _start_node(self, host):
        host.run("systemctl enable --now hale")
        host.wait_until("curl --silent --fail 127.0.0.1:7117/readyz")

    def voters(self):
        members = json.loads(self.db.attempt("hale members --json").stdout or "[]")
        return [member["host"] for member in members if member["seat"] in ("leader", "voter")]

    def runs(self, host):
        """Returns the cluster's audit records of runs that started a step, as a host has them."""
        # The export fails during an election.
        entries = map(json.loads, host.wait_until("hale audit export -").splitlines())
        records = [json.loads(entry["body"]) for entry in entries if entry.get("kind") == "record"]
        return [r for r in records if any(s["status"] != "skipped" for s in r["execution_log"])]

    def wait_for_runs(self, count):
        wait_for(f"{count} runs are recorded", lambda: len(self.runs(self.db)) >= count)

    def restarted(self):
        """Returns the names of the hosts whose shop has been restarted."""
        return [host.name for host in self.web if host.starts("shop") != 1]

    def wait_until_serving(self, host):
        wait_for(f"the shop responds on {host.name}", lambda: status(host) == 200)

    def step(self, text):
        """Announces a step of the scenario, and returns the time."""
        say("--", text)
        return time.time()

    def expect(self, holds, problem):
        """Notes a problem unless the condition holds. The scenario continues."""
        if not holds:
            say("PROBLEM", problem)
            self.problems.append(problem)

    def insist(self, holds, problem):
        """Like `expect`, for harm or an error of the runner, which no list excuses."""
        self.expect(holds, problem)
        self.is_excusable = self.is_excusable and bool(holds)

    def expect_page(self, since, *words):
        """Returns the first page whose summary has all the words. It must meet the deadline."""

        def matching():
            pages = self.receivers.pages(since)
            return [p for p in pages if all(w in p.body["payload"]["summary"] for w in words)]

        page = wait_for(f"a page names {' and '.join(words)}", matching)[0]
        delay = page.at - since
        self.expect(delay <= DETECTION + DEADLINE, f"the page came {delay:.0f} s after the fault")
        return page

    def expect_only_page(self, page):
        others = [p.body["payload"]["summary"] for p in self.receivers.pages() if p is not page]
        self.expect(not others, f"further pages were sent: {others}")

    def outlast_deadline(self, since):
        """Waits until any page about a fault would have arrived."""
        time.sleep(max(0, since + 2 * DETECTION + DEADLINE - time.time()))

    def approve(self, *hosts):
        """Waits for a request of each host, and approves the first page's alert with one command."""
        names, desk = {host.name for host in hosts}, self.web[0]
        wait_for(f"{names} ask", lambda: names <= {r["host"] for r in desk.hale("approve")})
        hooks = self.receivers.hooks
        page = wait_for("a page", lambda: [h for h in hooks() if h.body["urgency"] == "page"])[0]
        command = f"hale approve {page.body['alert']}"
        if len(hosts) > 1:
            offers = wait_for("a plan", lambda: [h for h in hooks() if "--plan" in h.body["next"]])
            command = offers[-1].body["next"].split("`")[1]
        self.step(command)
        say(desk.name, desk.run(command))

    def wait_until_resolved(self, page):
        wait_for("the page is resolved", lambda: self.receivers.is_resolved(page))

    def print_diagnostics(self):
        hosts = [host for host in self.hosts if host.leader and host.is_running()]
        for host in hosts:
            say(host.name, host.attempt("journalctl --unit hale --lines 20 --output cat").stdout)
        for host in hosts[:1]:
            say("incidents", host.attempt("hale incidents --state all --verbose 2>&1").stdout)
            open_ids = "hale incidents | grep --only-matching '^inc_[0-9a-z_]*' | head --lines 4"
            say("why", host.attempt(f"{open_ids} | xargs -n 1 hale why --verbose").stdout)

    def stay(self):
        """Keeps the hosts until the run is interrupted."""
        for host in filter(Host.is_running, self.hosts):
            token = host.env.get("HALE_TOKEN", "")
            print(f"{host.name}: HALE_TOKEN={token} nsenter --target {host.leader} --all")
        print("Press Ctrl-C to remove the hosts.")
        with contextlib.suppress(KeyboardInterrupt):
            signal.pause()
