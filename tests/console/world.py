"""Three nodes with the built-in playbooks, the services that they watch, and a webhook."""

import json
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import cluster
import sandbox
from checks import wait_for
from hale import Hale, Node

PORT = 7400
MARKUP = '<img src=x onerror="window.pwned=1"><script>window.pwned=1</script>'
# Clears a terminal, sets its title, and reverses the text that follows.
HOSTILE = f"{MARKUP} \x1b[2J\x1b]0;title\x07 \u202egnp.exe \u2066"
CONFIG_NAME = "<img src=x>shop.conf"

COMMON = f"""
[notify]
group_wait = "0s"

[notify.webhook.tests]
url = "http://127.0.0.1:{PORT}/hook"
secret = "not a secret"
"""

RESTART = f"""\
#!/bin/sh
echo 'stopping shop'
echo '{HOSTILE}'
rm -f "$(dirname "$0")/shop.down"
echo 'shop is listening'
"""


class Services(ThreadingHTTPServer):
    """Serves the shop's health check, receives notifications, and serves another site's page."""

    def __init__(self, down_file):
        super().__init__(("127.0.0.1", PORT), Handler)
        self.down_file = down_file
        self.notifications = []
        self.foreign_page = ""
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request, client_address):
        """Ignores the connections that a stopping node resets."""


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path != "/health":
            self.respond(200, self.server.foreign_page)
        elif self.server.down_file.exists():
            # The connection closes without a response, as when a worker has crashed.
            self.close_connection = True
        else:
            self.respond(200)

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.notifications.append(json.loads(body))
        self.respond(200)

    def respond(self, status, page=""):
        self.send_response(status)
        self.send_header("Content-Type", "text/html")
        self.send_header("Content-Length", str(len(page.encode())))
        self.end_headers()
        self.wfile.write(page.encode())

    def log_message(self, *args):
        """Keeps requests out of the test output."""


class World:
    """web-1 serves the console, web-2 runs the shop, and db-1 follows a log and leads Raft."""

    # The mode of web-2, and further sections of its configuration.
    shop_mode, shop_sections = "ask", ""

    def __init__(self, binary, directory):
        directory.mkdir()
        self.directory = directory
        self.log = directory / "billing.log"
        self.log.touch()
        self.config, binary_file = directory / CONFIG_NAME, directory / "prices.db"
        self.config.write_text("workers = 4\n")
        binary_file.write_bytes(b"\0\1\2")
        script = directory / "restart-shop"
        script.write_text(RESTART)
        script.chmod(0o755)
        self.services = Services(directory / "shop.down")
        self.hale = Hale(binary, sandbox.hand_over(directory))
        shop = f"""
[services.shop]
health_url = "http://127.0.0.1:{PORT}/health"
restart_command = ["{script}"]
config_paths = ["{self.config}", "{binary_file}"]
{self.shop_sections}"""
        billing = f'[services.billing]\nlog_path = "{self.log}"\n'
        self.nodes = [
            Node(self.hale, name, number, f'[decision]\nmode = "{mode}"\n{COMMON}{own}', "500ms")
            for number, (name, mode, own) in enumerate(
                [
                    ("web-1", "observe", ""),
                    ("web-2", self.shop_mode, shop),
                    ("db-1", "ask", billing),
                ],
                1,
            )
        ]
        self.console, self.shop, self.db = self.nodes
        self.tokens = {}

    def start(self):
        cluster.form(self.nodes)
        self.add_user("ana", "--role", "approver")
        self.add_user("vic", "--role", "viewer")
        self.add_user("bill", "--role", "viewer", "--service", "billing")
        self.add_user("dba", "--role", "approver", "--host", "db-1")

    def add_user(self, name, *options):
        self.tokens[name] = self.console.cli("user", "add", name, *options)["token"]
        return self.tokens[name]

    def break_shop(self):
        self.services.down_file.touch()

    def log_hostile_errors(self):
        with self.log.open("a") as log:
            for _ in range(5):
                log.write(f"{time.strftime('%F %T')} FATAL invoice rejected: {HOSTILE}\n")

    def incident_of(self, service):
        path = f"/v1/incidents?state=all&service={service}"
        return wait_for("an incident", lambda: self.console.get(path)["incidents"])[0]["id"]

    def approvals(self):
        return self.console.get("/v1/approvals")["approvals"]

    def url(self, path, node=None):
        return f"http://127.0.0.1:{(node or self.console).port}{path}"
