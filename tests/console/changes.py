"""What changed on a service, wherever the console shows it."""

from checks import require, wait_for
from playwright.sync_api import expect
from world import CONFIG_NAME

SECRET = "tr0ub4dor-and-3"


def listed(s):
    return s.world.console.get("/v1/changes?service=shop")


def require_diff(visitor, selector):
    visitor.sees(f"{selector} .diff .bad", "-workers = 4")
    visitor.sees(selector, CONFIG_NAME)
    require(not visitor.page.query_selector("main img, main script"), "a path became markup")
    require(SECRET not in visitor.page.content(), "the page has the secret")


def the_empty_page_lists_snapshots_and_skipped_files(s):
    wait_for("a snapshot", lambda: listed(s)["services"][0]["known_good_at"])
    s.admin.open("/ui/")
    s.admin.page.keyboard.type("gd")
    s.admin.sees("#results", "No changes")
    s.admin.sees("#snapshots tr:has-text('web-2')", "prices.db")
    s.admin.sees("#snapshots tr:has-text('db-1')", "Not seen healthy yet")
    s.look("changes-empty", s.admin)


def an_edit_is_shown_as_inert_text_without_its_secret(s):
    s.world.config.write_text(f"workers = 8\npassword = {SECRET}\n")
    wait_for("the edit", lambda: "+workers = 8" in str(listed(s)["changes"]))
    s.admin.open("/ui/hosts/web-2/metrics?service=shop")
    expect(s.admin.page.locator(".mark.change").first).to_be_attached()
    s.admin.page.get_by_role("link", name="shop changed").first.click()
    s.admin.sees("#results", "Pending, not loaded")
    require_diff(s.admin, "#results")
    s.look("changes", s.admin)


def a_file_that_is_gone_is_a_risk_within_the_scope(s):
    aside = s.world.config.rename(s.world.config.with_suffix(".bak"))
    s.admin.open("/ui/risks")
    s.admin.sees("#results", f"{CONFIG_NAME} is gone")
    require(not s.admin.page.query_selector("main img, main script"), "a path became markup")
    s.look("risks", s.admin)
    bill = s.visitor().log_in("bill")
    bill.open("/ui/risks")
    expect(bill.page.locator("main")).not_to_contain_text("shop")
    aside.rename(s.world.config)


def filters_and_scopes_apply(s):
    for query, text in {
        "service=shop&since=1h": "shop.conf",
        "host=db-1": "No changes",
        "host=db-9": "db-9 not found",
        "service=shpo": "shpo not found",
        "since=yesterday": "correct since",
    }.items():
        s.admin.open(f"/ui/changes?{query}")
        s.admin.sees("#results", text)
    bill = s.visitor().log_in("bill")
    bill.open("/ui/changes")
    bill.sees("#snapshots", "billing")
    expect(bill.page.locator("main")).not_to_contain_text("shop")


def the_incident_its_request_and_its_message_show_the_edit(s):
    incident = f"/ui/incidents/{s.world.incident_of('shop')}"
    for path, selector in [(incident, "#summary"), ("/ui/approvals", ".approval")]:
        s.admin.open(path)
        s.admin.sees(selector, "Pending, not loaded")
        require_diff(s.admin, selector)
    sent = s.world.services.notifications
    request = next(message for message in sent if message["approval"])
    require("shop.conf" in request["text"] and "+workers = 8" in request["details"], str(request))
    require(SECRET not in str(sent), "a notification has the secret")


def a_dead_host_is_named(s):
    visitor = s.visitor().log_in("vic")

    def lists_the_edit():
        visitor.open("/ui/changes")
        return "shop.conf" in visitor.page.inner_text("#results")

    wait_for("the other host's change", lists_the_edit)
    visitor.sees("#results", "db-1 did not respond")
