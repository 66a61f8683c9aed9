"""A second cluster, in which a real PostgreSQL server fails and two shops fail with it."""

import socket
import subprocess
import threading
from http.server import ThreadingHTTPServer
from pathlib import Path

import cluster
import looks
import sandbox
from checks import require, require_equal, wait_for
from hale import Hale, Node
from playwright.sync_api import expect
from world import Handler, World

SHOP_PORT, DATABASE_PORT = 7410, 5432


class Shop(Handler):
    def do_GET(self):
        if self.server.down_file.exists():
            self.close_connection = True
            return
        with socket.socket() as database:
            self.respond(500 if database.connect_ex(("127.0.0.1", DATABASE_PORT)) else 200)


class Outage(World):
    """db-1 runs PostgreSQL, and web-1 and web-2 each run a shop that needs it."""

    def __init__(self, binary, directory):
        # Gives the screenshots short paths. Only the sandbox's mount namespace sees this.
        subprocess.check_call(["mount", "-n", "--bind", sandbox.hand_over(directory), "/srv"])
        directory = Path("/srv")
        self.directory, self.tokens = directory, {}
        self.hale = Hale(binary, directory)
        self.programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
        self.pg_ctl("init", "--options=--no-sync")
        self.config = directory / "pg/postgresql.conf"
        self.config.write_text("unix_socket_directories = ''\nshared_buffers = 16MB\n")
        self.pg_ctl("start")
        database = f"""
[[telemetry.health]]
service = "postgresql"
tcp = "127.0.0.1:{DATABASE_PORT}"

[services.postgresql]
port = {DATABASE_PORT}
log_path = "{directory}/pg.log"
config_paths = ["{self.config}"]
restart_command = ["{self.programs}/pg_ctl", "restart", "--pgdata={directory}/pg",
                   "--log={directory}/pg.log"]
"""
        services = {"web-1": self.serve_shop(1), "web-2": self.serve_shop(2), "db-1": database}
        self.nodes = [
            Node(self.hale, name, number, f'[decision]\nmode = "ask"\n{own}', "500ms")
            for number, (name, own) in enumerate(services.items(), 11)
        ]
        self.console = self.nodes[0]

    def pg_ctl(self, *arguments, check=True):
        command = [self.programs / "pg_ctl", *arguments, "--pgdata=pg", "--log=pg.log"]
        options = sandbox.process_options(self.directory)
        subprocess.run(command, check=check, capture_output=True, **options)

    def serve_shop(self, number):
        """Starts a shop, and returns its configuration."""
        server = ThreadingHTTPServer(("127.0.0.1", SHOP_PORT + number), Shop)
        server.down_file = self.directory / f"shop-{number}.down"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        return f"""
[services.shop]
health_url = "http://127.0.0.1:{server.server_port}/health"
restart_command = ["/bin/rm", "-f", "{server.down_file}"]
depends_on = ["postgresql@db-1"]
"""

    def start(self):
        cluster.form(self.nodes)
        self.add_user("ana", "--role", "approver")
        self.add_user("wes", "--role", "approver", "--host", "web-1")

        def is_known_good():
            services = self.console.get("/v1/changes")["services"]
            return sum(bool(service["known_good_at"]) for service in services) == len(self.nodes)

        wait_for("the snapshots", is_known_good)


def a_database_outage_is_one_alert_with_its_cause_in_view(s):
    world, page = s.world, s.ana.log_in("ana").page
    world.config.write_text(world.config.read_text().replace("16MB", "16 gigs"))
    world.pg_ctl("restart", check=False)
    s.ana.sees(".alert h2", "postgresql on db-1")
    for text in ["shop on web-1 and web-2", "contains errors", "postgresql.conf changed"]:
        s.ana.sees(".alert dl", text)
    s.ana.sees(".alert", "Review the plan")
    s.ana.sees("h1", "1 alert needs a person")
    expect(page.locator("#needs-a-person")).to_have_count(0)
    looks.require_cause_in_view(page)
    s.look("outage-overview", s.ana)
    page.get_by_text("3 incidents", exact=True).click()
    page.locator(".alert").get_by_role("link", name="shop on web-2").click()
    s.ana.sees("#summary", "postgresql on db-1")
    s.ana.sees("#metrics", "Health of shop")
    expect(page.locator("#metrics")).not_to_contain_text("health.up")


def a_scope_hides_the_other_hosts_of_an_alert(s):
    (alert,) = s.world.console.get("/v1/alerts")["alerts"]
    wes = s.visitor().log_in("wes")
    for path in ["/ui/", "/ui/alerts", f"/ui/alerts/{alert['id']}"]:
        wes.open(path)
        wes.sees("main", "shop on web-1")
        for hidden in ["web-2", "postgresql.conf"]:
            require(hidden not in wes.page.content(), f"{path} shows {hidden}")


def a_resolved_alert_has_a_postmortem(s):
    world = s.world
    (alert,) = world.console.get("/v1/alerts")["alerts"]
    s.ana.open(f"/ui/alerts/{alert['id']}")
    s.ana.sees("#summary .diff .good", "shared_buffers")
    s.look("outage-alert", s.ana)
    page, silence = s.ana.page, "Silence postgresql on db-1 for 1 h"
    for size in (looks.PHONE, looks.DESKTOP):
        page.set_viewport_size(size)
        expect(page.locator("#summary dd").first).to_be_in_viewport(ratio=1)
        for name in ["Acknowledge", "Resolve", silence]:
            expect(page.get_by_role("button", name=name)).to_be_in_viewport(ratio=1)
    screenshot = s.screenshots and s.screenshots / "first-screen-outage.png"
    looks.require_on_first_screen(page, ["Acknowledge", "Approve"], screenshot)
    s.ana.sees("#harm .key", "postgresql.conf")
    s.ana.press(silence)
    s.ana.sees("#notice", "Silenced postgresql on db-1")
    s.ana.press("Acknowledge")
    world.config.write_text(world.config.read_text().replace("16 gigs", "16MB"))
    world.pg_ctl("start")
    s.ana.sees("h1 + .meta", "Resolved")
    command = [world.hale.binary, "why", alert["id"], "--format=markdown", "--data-dir=web-1"]
    text = subprocess.check_output(command, text=True, **sandbox.process_options(world.directory))
    for part in ["## postgresql on db-1", "**Cause:**", "web-2 |", "acknowledged by ana"]:
        require(part in text, f"{part} is not in:\n{text}")
    times = [line.split("|")[1] for line in text.splitlines() if line.startswith("| 2")]
    require_equal("order", times, sorted(times))
    if s.screenshots:
        (s.screenshots / "postmortem.md").write_text(text)


def one_approval_answers_the_plans_that_were_shown(s):
    # A shop that fails again within its old incident would be taken for a slow recovery.
    wait_for("the incidents to end", lambda: not s.world.console.get("/v1/incidents")["incidents"])
    files = [s.world.directory / f"shop-{number}.down" for number in (1, 2)]
    for file in files:
        file.touch()
    s.ana.open("/ui/")
    s.ana.page.get_by_role("link", name="Review 2 plans").click(timeout=120_000)
    for file in files:
        s.ana.sees("#plans", file.name)
    s.look("outage-plans", s.ana)
    form = s.ana.page.locator("#plans form")
    (first, one), (second, other) = (
        plan.split("=") for plan in form.locator("[name=plans]").input_value().split()
    )
    swapped = {"plans": f"{first}={other} {second}={one}", "answer": "approve"}
    s.ana.post(form.get_attribute("action"), swapped | {"csrf": s.ana.csrf_token()})
    s.ana.page.reload()
    s.ana.sees("#notice", "Failed to answer 2 plans")
    s.ana.press("Approve all 2")
    s.ana.sees("#notice", "Approved 2 plans")
    wait_for("both restarts", lambda: not any(file.exists() for file in files))


def an_alert_can_be_resolved_by_hand(s):
    console = s.world.console
    wait_for("the alerts to end", lambda: not console.get("/v1/alerts")["alerts"])
    (s.world.directory / "shop-1.down").touch()
    s.ana.open("/ui/")
    s.ana.page.locator(".alert h2 a").first.click(timeout=120_000)
    s.ana.press("Resolve")
    s.ana.sees("h1 + .meta", "Resolved")
