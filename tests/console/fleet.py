"""The benchmark's cluster of 500 hosts, in which every second host depends on a failed database."""

import os
import resource
import subprocess
from pathlib import Path

import looks
import sandbox
from checks import require
from playwright.sync_api import expect

HOSTS = 500


class Fleet:
    """3 real nodes and the simulated hosts. $CONSOLE_BENCH names the program that runs them."""

    def __init__(self, binary, directory):
        self.binary, self.directory = binary, sandbox.hand_over(directory)
        self.nodes, self.link = [], ""

    def start(self):
        bench = sandbox.install(Path(os.environ["CONSOLE_BENCH"]), self.directory / "bench")
        options = sandbox.process_options(self.directory)
        options["env"] |= {"HALE_BIN": str(self.binary), "TMPDIR": str(self.directory)}
        # Each simulated host has a socket.
        _, limit = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
        command = [bench, "--hosts", str(HOSTS), "--entries", "100", "--outage", "--hold"]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True, **options)
        self.link = next((line for line in self.process.stdout if line.startswith("http")), "")
        require(self.link, "the cluster did not start")


def an_outage_of_half_the_fleet_is_one_card(s):
    page = s.admin.page
    page.goto(s.world.link.strip())
    s.admin.sees("#headline", f"{HOSTS} hosts")
    expect(page.locator("main[data-incomplete]")).to_have_count(0)
    card = page.locator(".alert").first
    for text in ["postgresql on sim-001", "checkout-api on sim-003", "240 more", "249 incidents"]:
        expect(card).to_contain_text(text)
    # Earlier outages of the service are among the latest fixes.
    others = page.locator("main a:not(#latest-fixes a)")
    expect(page.get_by_role("link", name="checkout-api").and_(others)).to_have_count(0)
    looks.require_cause_in_view(page)
    s.look("fleet-overview", s.admin)
    card.locator("h2 a").click()
    s.admin.sees("h1", "postgresql on sim-001")
    s.look("fleet-alert", s.admin)
    page.locator("#incidents").get_by_role("link", name="sim-003").click()
    s.admin.sees("h1", "checkout-api on sim-003")
    s.admin.require_no_errors()
