"""Runs inside one throw-away host: carries out /case/plan.json and prints what it saw as JSON."""

import json
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import faults
from faults import Service

Json = dict[str, Any]
# All periods are in seconds.
WARM_UP = 45  # more than one collection cycle
STAGGER = 12  # between the faults of one host
RECORDING_STAGGER = 2  # the same while nothing is repaired
SELF_HEALING = 20  # what systemd or a supervisor gets to restart a service
WATCH = 110  # a collection cycle, the paging deadline and a margin
RUN = 170  # systemd's stop timeout and a verification
FOLLOW_UP = 15
MAX_APPROVALS = 5
DECISIONS = Path("/root/decisions.jsonl")
INBOX_PORT = 39999
# Without a notifier, a node sends nothing. Everything else is left at its default.
CONFIG = f'[notify.webhook.inbox]\nurl = "http://127.0.0.1:{INBOX_PORT}/"\nsecret = "{"0123456789" * 4}"\n'
MESSAGES: list[Json] = []


def shell(script: str, seconds: int = 150) -> tuple[bool, str]:
    # A file, not a pipe: a background process may keep the output open.
    with tempfile.TemporaryFile("w+", errors="replace") as output:
        argv = ["timeout", "--kill-after=1", str(seconds), "bash", "-ec", script]
        code = subprocess.call(argv, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        output.seek(0)
        return code == 0, output.read()


def must(script: str) -> str:
    passed, output = shell(script)
    if not passed:
        raise RuntimeError(f"{script}\n{output}")
    return output


def wait(condition: Callable[[], object], seconds: float) -> bool:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(2)
    return True


class Client(threading.Thread):
    """Sends a service a request every few seconds."""

    def __init__(self, service: Service) -> None:
        super().__init__(daemon=True)
        self.service = service
        self.results: list[tuple[float, bool]] = []
        self.start()

    def run(self) -> None:
        while True:
            self.results.append((time.time(), shell(self.service.check, 5)[0]))
            time.sleep(3)

    def works(self, since: float) -> bool:
        return any(at > since and passed for at, passed in self.results[-1:])


class Inbox(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        MESSAGES.append(
            json.loads(self.rfile.read(int(self.headers["Content-Length"]))) | {"at": time.time()}
        )
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


def start_node(config: str, warm_up: float) -> None:
    threading.Thread(
        target=ThreadingHTTPServer(("127.0.0.1", INBOX_PORT), Inbox).serve_forever, daemon=True
    ).start()
    must(
        "mkdir -p /etc/hale; ln -s /usr/local/bin/hale /usr/bin/; cp /case/hale.service /etc/systemd/system/"
    )
    Path("/etc/hale/hale.toml").write_text(config)
    Path("/etc/hale/hale.env").write_text(f"HALE_RECORD_DECISIONS={DECISIONS}\n")
    DECISIONS.touch()
    must("systemctl daemon-reload; systemctl start hale")
    time.sleep(warm_up)


def api(path: str, key: str) -> list[Json]:
    token = json.loads(Path("/var/lib/hale/api.json").read_text())["token"]
    request = urllib.request.Request(
        f"http://127.0.0.1:7117/v1/{path}", headers={"Authorization": f"Bearer {token}"}
    )
    for _ in range(5):
        try:
            with urllib.request.urlopen(request, timeout=20) as response:
                return list(json.load(response)[key])
        except OSError:
            time.sleep(2)
    raise RuntimeError(f"the node does not respond to {path}")


def incidents() -> list[Json]:
    return api("incidents?state=all&limit=100", "incidents")


def records() -> list[Json]:
    entries = api("audit/entries?kind=record&from=0&limit=500", "entries")
    return [entry["body"] for entry in entries]


def is_recorded(request: Json, earlier: int) -> bool:
    own = [r for r in records()[earlier:] if r["incident_id"] == request["incident"]]
    return any(record["decision"].get("approved_by") for record in own)


def without_hale(client: Client) -> Json:
    """Finds out whether the fault ends by itself, or else with a restart of the unit."""
    unit, since = client.service.unit, time.time() + 1
    if wait(lambda: client.works(since), SELF_HEALING):
        return {"restarted": None}
    restarted = time.time()
    shell(f"systemctl reset-failed {unit}; systemctl restart {unit}", 2 * RUN)
    wait(lambda: client.works(since), SELF_HEALING)
    return {"restarted": restarted}


def is_intact(service: Service, name: str, approved: bool) -> bool:
    has_data = Path(service.directory, "canary").exists()
    return has_data and (approved or shell(faults.of(service)[name].unharmed)[0])


def with_hale(client: Client, name: str) -> Json:
    """Watches the node, and approves each pending request that a message announces."""
    service, since = client.service, time.time()
    requests: list[Json] = []
    seen: Json = {"requests": requests}

    def is_idle() -> bool:
        running = json.dumps(api("executions", "executions"))
        return not any(one["id"] in running for one in incidents() if service.owns(one))

    def request() -> Json | None:
        announced = {m["approval"]["id"] for m in MESSAGES if service.owns(m) and m["approval"]}
        announced -= {one["id"] for one in requests}
        pending = api("approvals", "approvals") if announced else []
        return next((one for one in pending if one["id"] in announced), None)

    if name in faults.CONTROLS:
        time.sleep(WATCH)
    while len(requests) < MAX_APPROVALS:
        wait(lambda: client.works(since) or request(), max(since + WATCH - time.time(), FOLLOW_UP))
        if not is_idle():
            wait(is_idle, RUN)
            wait(lambda: client.works(since) or request(), FOLLOW_UP)
        if not (found := request()):
            break
        seen.setdefault("intact_before_approval", is_intact(service, name, approved=False))
        was_failing = not client.works(since)
        earlier = len(records())
        must(f"hale approve {found['id']} --plan {found['plan_digest']} --by matrix")
        # The run may first wait for that of another service.
        wait(partial(is_recorded, found, earlier), 2 * RUN)
        helped = wait(lambda: client.works(since), FOLLOW_UP) and was_failing
        requests.append({"id": found["id"], "playbook": found["playbook"], "helped": helped})
    # systemd completes a restart for which the node has stopped waiting.
    wait(lambda: "deactivating" not in shell(f"systemctl is-active {service.unit}")[1], RUN)
    time.sleep(FOLLOW_UP)
    return seen | {"changes": shell(f"hale changes --service {service.unit}")[1]}


def cell(plan: Json, client: Client, name: str, delay: float) -> Json:
    time.sleep(delay)
    service, began = client.service, time.time()
    fault = faults.of(service)[name]
    if not wait(lambda: client.works(0), SELF_HEALING):
        raise RuntimeError(f"{service.name} failed before its fault")
    output = must(fault.script)
    seen: Json = {"service": service.name, "fault": name, "began": began, "at": time.time()}
    seen["output"] = output + shell(fault.then)[1]
    seen |= with_hale(client, name) if plan["hale"] else without_hale(client)
    return seen | {
        "works": wait(lambda: client.works(began), 4),
        "ended": time.time(),
        "intact": is_intact(service, name, approved=bool(seen.get("requests"))),
        "load": float(Path("/proc/loadavg").read_text().split()[0]),
        "journal": shell(f"journalctl --unit {service.unit} --since @{began:.0f} | head -n 40")[1],
    }


def start_services(plan: Json) -> list[Client]:
    """Starts the services, and returns their clients once those are served."""
    services = [Service(**row) for row in plan["services"]]
    for service in services:
        must(service.setup)
        shell(f"SYSTEMCTL_SKIP_SYSV=1 systemctl enable --no-reload {service.unit}")
    must(
        f"systemctl daemon-reload; systemctl start {' '.join(service.unit for service in services)}"
    )
    for service in services:
        must(f"cd {service.directory}; echo keep > canary; chown --reference=. canary")
    clients = [Client(service) for service in services]
    for client in clients:
        if not wait(partial(client.works, 0), 60):
            raise RuntimeError(
                shell(f"systemctl status {client.service.unit} || true; {client.service.check}", 5)[
                    1
                ]
            )
    return clients


def cause(client: Client, name: str, delay: float) -> float:
    """Causes a fault, and returns when it began."""
    time.sleep(delay)
    began, fault = time.time(), faults.of(client.service)[name]
    must(fault.script)
    shell(fault.then)
    return began


def record(plan: Json) -> Json:
    """Causes the faults under a node that only observes, and returns what each client got."""
    clients, settings = start_services(plan), plan["record"]
    start_node(CONFIG + settings["config"], settings["warm_up"])
    delays = [n * RECORDING_STAGGER for n in range(len(clients))]
    with ThreadPoolExecutor(len(clients)) as pool:
        times = list(pool.map(cause, clients, plan["faults"], delays))

    time.sleep(settings["watch"])
    return {c.service.name: {"fault": at, "checks": c.results} for c, at in zip(clients, times)}


def main(plan: Json) -> Json:
    if "record" in plan:
        return record(plan)

    clients = start_services(plan)
    host: Json = {"started": time.time()}
    if plan["hale"]:
        start_node(CONFIG, WARM_UP)
        host["discovered"] = shell("hale discover")[1]
    with ThreadPoolExecutor(len(clients)) as pool:
        stagger = STAGGER if plan["hale"] else 2
        pairs = enumerate(zip(clients, plan["faults"]))
        futures = [
            pool.submit(cell, plan, client, name, n * stagger) for n, (client, name) in pairs
        ]
    host["cells"] = [future.result() for future in futures if not future.exception()]
    print(
        *(future.exception() for future in futures if future.exception()), end="", file=sys.stderr
    )
    if plan["hale"]:
        host["incidents"] = [
            one | {"why": shell(f"hale why {one['id']} --verbose")[1]} for one in incidents()
        ]
        host["decisions"] = DECISIONS.read_text()
        host["records"] = records()
        host |= {
            "messages": MESSAGES,
            "status": shell("hale status")[1],
            "log": shell("journalctl --unit hale")[1],
        }
    return host | {"checks": {client.service.name: client.results for client in clients}}


if __name__ == "__main__":
    if socket.gethostname() != "matrix":
        sys.exit("this script breaks the host that it runs on; use tests/scoreboard/run")
    print(json.dumps(main(json.loads(Path("/case/plan.json").read_text()))))
