"""A working service logs errors: at first one burst, and then without an end."""

import time
from pathlib import Path
from typing import TYPE_CHECKING, Any

from checks import require_equal, wait_for
from playwright.sync_api import expect
from world import World

if TYPE_CHECKING:
    from main import Scene

ERROR = "ERROR no script answers to admin.php"
# Errors that keep coming are a notice after 30 s, which waits for the decision and for other hosts.
NOTICE_TIMEOUT = 150


class Scanned(World):
    """The shop on web-2 passes its check, and has a log."""

    def __init__(self, binary: Path, directory: Path) -> None:
        self.shop_log = directory / "shop.log"
        self.shop_sections = f'log_path = "{self.shop_log}"\n'
        super().__init__(binary, directory)
        self.shop_log.touch()

    def log_errors(self, count: int) -> None:
        with self.shop_log.open("a") as log:
            log.write(f"{time.strftime('%F %T')} {ERROR}\n" * count)


def a_burst_of_errors_is_only_on_the_tab_of_deviations(s: "Scene") -> None:
    s.admin.page.goto(s.world.console.cli("ui")["url"])
    s.admin.sees("h1", "All hosts are healthy")
    s.world.log_errors(4)

    # Hale has given up on it, which is when a notice would be due.
    escalated = "/v1/fleet/incidents?outcome=escalated"
    wait_for("the decision", lambda: s.world.console.get(escalated)["incidents"])
    s.admin.open("/ui/")
    s.admin.sees("#headline", "1 deviation without harm")
    s.admin.sees("#headline.good h1", "All hosts are healthy")
    s.look("overview-deviation", s.admin)

    s.admin.open("/ui/incidents")
    s.admin.sees("#results", "No incidents yet")
    s.admin.page.get_by_role("link", name="Deviations").click()
    s.admin.sees("#results li", "No harm seen")
    expect(s.admin.page.locator("#results .badge:not(.neutral)")).to_have_count(0)
    s.look("deviations", s.admin)
    s.admin.page.locator("#results .title a").click()
    s.admin.sees("#log-lines", "admin.php")
    s.look("deviation", s.admin)

    require_equal("deviations", s.world.shop.cli("status")["deviations_open"], 1)
    require_equal("incidents", s.world.console.cli("stats")["total"]["incidents"], 0)
    require_equal("notifications", s.world.services.notifications, [])


def errors_that_keep_coming_become_an_incident(s: "Scene") -> None:
    def log_until_notified() -> list[dict[str, Any]]:
        s.world.log_errors(1)
        return list(s.world.services.notifications)

    (notice,) = wait_for("a notice", log_until_notified, NOTICE_TIMEOUT)
    require_equal("urgency", notice["urgency"], "notice")

    s.admin.open("/ui/incidents")
    s.admin.sees("#results li", "admin.php")
    s.admin.open("/ui/incidents/deviations?state=open")
    s.admin.sees("#results", "No deviation matches")
    s.world.shop.cli("status", codes=(1,))
    require_equal("incidents", s.world.console.cli("stats")["total"]["incidents"], 1)


TESTS = [
    a_burst_of_errors_is_only_on_the_tab_of_deviations,
    errors_that_keep_coming_become_an_incident,
]
