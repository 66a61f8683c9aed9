"""Accessibility and layout at the width of a phone and a desktop, in both themes."""

import os
from pathlib import Path
from typing import TYPE_CHECKING

from checks import require, require_none
from playwright.sync_api import Page, expect

if TYPE_CHECKING:
    from main import Scene

AXE = Path(os.environ.get("AXE_SCRIPT", ""))
DESKTOP, PHONE = {"width": 1280, "height": 800}, {"width": 390, "height": 844}
# What a small phone leaves for the page between its browser's bars.
FIRST_SCREEN = {"width": 375, "height": 630}
VIEWS = [(DESKTOP, "light"), (PHONE, "dark")]
OTHER_VIEWS = [(DESKTOP, "dark"), (PHONE, "light")]

FIND_VIOLATIONS = """async () => {
  const found = await axe.run({ resultTypes: ["violations"], preload: false });
  const serious = found.violations.filter((v) => ["serious", "critical"].includes(v.impact));
  return serious.map((v) => `${v.id}: ${v.nodes[0].html} ${v.nodes[0].failureSummary}`);
}"""

IS_ON_TOP = """(button) => {
  const box = button.getBoundingClientRect();
  return document.elementFromPoint(box.x + box.width / 2, box.bottom - 2) === button;
}"""


def inspect(name, page, screenshots):
    """Checks the open page with axe and for sideways scrolling, and saves it if asked to."""
    problems = []
    if AXE.is_file():
        page.evaluate(AXE.read_text())
    for size, theme in VIEWS + (OTHER_VIEWS if screenshots else []):
        page.set_viewport_size(size)
        page.emulate_media(color_scheme=theme)
        label = f"{name}-{size['width']}-{theme}"
        if screenshots:
            page.screenshot(path=screenshots / f"{label}.png", full_page=True)
        if page.evaluate("document.documentElement.scrollWidth") > size["width"]:
            problems.append(f"{label}: the page scrolls sideways")
        if AXE.is_file():
            problems += [f"{label}: {found}" for found in page.evaluate(FIND_VIOLATIONS)]
    page.set_viewport_size(DESKTOP)
    return problems


def require_cause_in_view(page):
    """Requires that the first alert's headline and cause can be read without scrolling."""
    cause = page.locator(".alert dt:text-is('Cause') + dd p").first
    for size in (PHONE, DESKTOP):
        page.set_viewport_size(size)
        expect(page.locator(".alert h2").first).to_be_in_viewport(ratio=1)
        expect(cause).to_be_in_viewport(ratio=1)


def require_on_first_screen(page: Page, names: list[str], screenshot: Path | None) -> None:
    """Requires that a phone shows these buttons without scrolling, and that nothing covers them."""
    page.set_viewport_size(FIRST_SCREEN)
    page.evaluate("window.scrollTo(0, 0)")
    if screenshot:
        page.screenshot(path=screenshot)
    for name in names:
        button = page.get_by_role("button", name=name, exact=True).first
        expect(button).to_be_in_viewport(ratio=1)
        require(button.evaluate(IS_ON_TOP), f"{name} is covered on {page.url}")
    page.set_viewport_size(DESKTOP)


def require_answers_on_first_screen(s: "Scene", alert_path: str, incident: str) -> None:
    """Requires that each page with the shop's request lets a phone answer it without scrolling."""
    for name, path, buttons in [
        ("overview", "/ui/", ["Acknowledge"]),
        ("alert", alert_path, ["Acknowledge", "Approve", "Deny"]),
        ("incident", f"/ui/incidents/{incident}", ["Acknowledge", "Approve", "Deny"]),
        ("approvals", "/ui/approvals", ["Approve", "Deny"]),
    ]:
        s.ana.open(path)
        screenshot = s.screenshots and s.screenshots / f"first-screen-{name}.png"
        require_on_first_screen(s.ana.page, buttons, screenshot)
        if "Approve" in buttons:
            s.ana.sees(".actions .subject", "Run service_restart on web-2?")


def every_page_opens(s):
    for name, path in {
        "overview": "/ui/",
        "alerts": "/ui/alerts",
        "incidents": "/ui/incidents",
        "incident": f"/ui/incidents/{s.world.incident_of('shop')}",
        "approvals": "/ui/approvals",
        "autonomy": "/ui/autonomy",
        "hosts": "/ui/hosts",
        "map": "/ui/map",
        "host": "/ui/hosts/web-2",
        "host-metrics": "/ui/hosts/web-2/metrics?service=shop",
        "host-facts": "/ui/hosts/web-2/facts?service=shop",
        "host-why-not": "/ui/hosts/web-2/why-not?series=health",
        "playbooks": "/ui/playbooks",
        "playbook": "/ui/playbooks/service_restart",
        "audit": "/ui/audit",
        "audit-entry": "/ui/audit/entries/1",
        "cluster": "/ui/cluster",
        "login": "/ui/login",
    }.items():
        require(s.admin.open(path).ok, f"{path} failed")
        require(not s.admin.page.query_selector("main [role=alert]"), f"{path} shows an error")
        s.look(name, s.admin)


def the_theme_can_be_chosen(s):
    def background():
        return s.admin.page.evaluate("getComputedStyle(document.body).backgroundColor")

    s.admin.open("/ui/hosts")
    s.admin.page.emulate_media(color_scheme="light")
    light = background()
    s.admin.press("Theme: auto")
    s.admin.page.reload()
    require(background() != light, "the dark theme was not kept")
    s.admin.press("Theme: dark")
    require(background() == light, "the light theme was not applied")
    s.admin.press("Theme: light")


def no_page_has_a_serious_violation(s):
    if not AXE.is_file():
        print("SKIPPED: accessibility checks, because npm is missing to install axe-core")
    require_none("accessibility and layout problems", s.layout_problems)
