"""What an on-call engineer does, from a notification to the proof."""

import re

import cluster
import looks
from checks import require, require_equal, wait_for
from playwright.sync_api import expect
from world import MARKUP


def a_quiet_cluster_is_healthy(s):
    s.admin.open("/")
    s.admin.sees("h1", "All hosts are healthy")
    expect(s.admin.page.locator(".tile")).to_have_count(3)
    s.admin.sees("#automation", "observe on 1 host")
    s.look("overview-empty", s.admin)
    s.admin.open("/ui/approvals")
    s.admin.sees("main", "No plan waits for approval")


def another_hosts_incident_arrives_without_a_reload(s):
    s.admin.open("/ui/")
    s.admin.mark_document()
    s.world.break_shop()
    s.world.log_hostile_errors()
    s.admin.sees("#alerts", "Needs approval")
    s.admin.sees(".tile[href$=web-2]", "Critical")
    s.admin.sees("h1", re.compile("needs? a person"))
    s.admin.sees("#menu", "Approvals 1")
    s.admin.require_same_document()


def a_notification_leads_through_the_login_to_the_alert(s):
    sent = s.world.services.notifications
    (message,) = wait_for("a notification", lambda: [m for m in sent if m["approval"]])
    incident = s.world.incident_of("shop")
    path = f"/ui/alerts/{message['alert']}?incident={incident}"
    require(message["url"] in [s.world.url(path, n) for n in s.world.nodes], message["url"])
    s.ana.page.goto(message["url"])
    s.ana.submit_token(s.world.tokens["ana"])
    s.ana.sees("#summary", "needs approval to run service_restart")
    require_equal("address", s.ana.page.url, message["url"])
    s.ana.log_in("ana")
    looks.require_answers_on_first_screen(s, path, incident)
    s.ana.open(f"/ui/alerts/alr_0000000000?incident={incident}")
    require_equal("fallback", s.ana.page.url, s.world.url(f"/ui/incidents/{incident}"))


def require_inert(visitor, selector):
    visitor.sees(selector, MARKUP)
    visitor.sees(selector, "\\u{202e}gnp.exe")
    page = visitor.page
    require(not page.query_selector("main img, main script"), "a log line became markup")
    require(page.evaluate("window.pwned") is None, "a log line ran")
    found = re.findall("[\x00-\x08\x0b-\x1f\u202a-\u202e\u2066-\u2069]", page.content())
    require_equal("control characters", found, [])


def hostile_log_lines_stay_inert_text(s):
    s.admin.open(f"/ui/incidents/{s.world.incident_of('billing')}")
    require_inert(s.admin, "#log-lines")
    s.look("incident-log", s.admin)
    s.admin.open("/ui/incidents")
    s.admin.page.get_by_label("Search").fill(f'">{MARKUP}')
    s.admin.press("Apply")
    expect(s.admin.page.get_by_label("Search")).to_have_value(f'">{MARKUP}')
    require(not s.admin.page.query_selector("main img"), "a search became markup")


def filters_are_kept_in_the_address(s):
    s.admin.open("/ui/")
    s.admin.page.keyboard.type("gi")
    s.admin.sees("h1", "Incidents")
    s.admin.page.wait_for_load_state()
    expect(s.admin.page.locator("#results li")).to_have_count(2)
    s.admin.page.keyboard.type("/SHOP web\n")
    expect(s.admin.page).to_have_url(re.compile(r"search=SHOP\+web"))
    s.admin.page.reload()
    expect(s.admin.page.locator("#results li")).to_have_count(1)
    s.admin.open("/ui/incidents?state=resolved&service=shop")
    s.admin.sees("#results", "No incident matches")


def a_host_explains_why_nothing_was_done(s):
    s.admin.open("/ui/hosts/web-2")
    s.admin.sees("#services", "Down")
    expect(s.admin.page.locator("#charts .band").first).to_be_attached()
    s.admin.page.locator("#services").get_by_role("link", name="Facts").click()
    s.admin.sees("main", "is_up = false")
    s.admin.page.get_by_role("link", name="Why was nothing done?").click()
    s.admin.sees("main", "needs approval")
    s.admin.open("/ui/hosts/web-1/why-not?series=system.cpu_percent")
    s.admin.sees("main", "No incident was open")
    s.admin.sees("#detection-gates", "the series is not ignored")


def a_dry_run_changes_nothing(s):
    s.ana.open("/ui/playbooks?search=crashed+or+stopped+responding&impact=routine")
    s.ana.page.get_by_role("link", name="service_restart", exact=True).click()
    s.ana.page.get_by_label("Host", exact=True).fill("web-2")
    s.ana.page.get_by_label("Service", exact=True).fill("shop")
    s.ana.page.get_by_text("Parameters", exact=True).click()
    s.ana.page.locator("[name='param.max_recurrence']").fill("7")
    s.ana.press("Dry run")
    s.ana.sees("main", "what would run on web-2 for shop")
    s.ana.sees("#parameters", "max_recurrence = 7")
    require(s.world.services.down_file.exists(), "the dry run restarted the shop")
    s.look("dry-run", s.ana)


def an_approved_plan_is_verified_live(s):
    s.ana.open("/ui/approvals")
    for text in ["restart-shop", "Routine", "min left", "A restart cannot be undone"]:
        s.ana.sees(".approval", text)
    comment = s.ana.page.get_by_label("Comment")
    comment.fill("checked the replica")
    comment.press("Enter")
    for _ in range(2):
        s.ana.page.wait_for_event("requestfinished")
    expect(comment).to_be_focused()
    require(s.world.approvals(), "Enter in the comment approved the plan")
    s.ana.press("Approve")
    s.ana.sees("#notice", "Approved service_restart on web-2")
    s.ana.mark_document()
    s.ana.sees("#summary", "Verified")
    s.ana.sees("#summary", "Resolved")
    require_inert(s.ana, "#steps")
    s.ana.sees("#steps", "\\x1b[2J")
    expect(s.ana.page.locator("#metrics .mark.action").first).to_be_attached()
    s.ana.require_same_document()
    answer = s.world.console.get("/v1/audit/entries?kind=approval")["entries"][-1]["body"]
    require_equal("answer", (answer["by"], answer["reason"]), ("ana", "checked the replica"))
    s.look("incident-fixed", s.ana)


def the_downloaded_proof_verifies_offline(s):
    page = s.ana.page
    s.ana.download(page.get_by_role("link", name="Download proof"), "proof.json")
    s.ana.open("/ui/audit")
    s.ana.sees("#verdict", "Verified")
    s.ana.sees("#verdict", re.compile("[23] of 3"))
    s.ana.download(page.get_by_role("link", name="Trust file"), "hale.trust")
    verdict = s.world.hale.json("audit", "verify", "proof.json", "--trust", "hale.trust")
    require(verdict["valid"], f"the proof does not verify: {verdict}")
    page.get_by_text("Compliance report").click()
    report = s.ana.download(page.get_by_role("button", name="Download report"), "report.html")
    require("SOC 2" in report.read_text(), "the report is not for SOC 2")
    s.ana.open("/ui/")
    s.ana.sees("#last-30-days", "median")


def a_manual_run_needs_two_people_and_can_be_denied(s):
    console = s.world.console
    console.cli("policy", "set", "two", "--approvers", "2")
    request = {"by": "operator", "host": "web-2", "service": "shop"}
    console.fetch("POST", "/v1/playbooks/service_restart/run", request)
    (approval,) = wait_for("the request", s.world.approvals)
    s.ana.open(f"/ui/incidents/{approval['incident']}")
    s.ana.sees("h1", "started service_restart manually")
    s.ana.sees("#summary", "needs approval")
    s.ana.press("Approve")
    s.ana.sees("#notice", "Recorded approval 1 of 2")
    expect(s.ana.page.get_by_role("button", name="Approve")).to_have_count(0)
    s.ana.press("Deny")
    s.ana.sees("#notice", "Denied service_restart")
    require_equal("pending approvals", s.world.approvals(), [])
    console.cli("policy", "rm", "two")


def maintenance_and_a_freeze_start_and_end(s):
    s.admin.open("/ui/hosts/db-1")
    s.admin.page.get_by_label("Reason").fill("kernel upgrade")
    s.admin.press("Start maintenance")
    s.admin.sees("#maintenance", "kernel upgrade")
    s.admin.open("/ui/")
    s.admin.page.get_by_text("Freeze all hosts").click()
    s.admin.page.get_by_label("Reason").fill("release")
    s.admin.press("Freeze")
    s.admin.sees("#banners", "Remediation is frozen")
    s.look("overview-frozen", s.admin)
    s.admin.press("Resume remediation")
    s.admin.press("End maintenance of db-1")
    s.admin.sees("#notice", "Ended maintenance")
    status = s.world.db.get("/v1/status")
    require_equal("state", (status["freeze"]["frozen"], status["maintenance"]), (False, []))


def the_page_outlives_the_leader(s):
    world = s.world
    if cluster.wait_for_leader(world.nodes) is not world.db:
        world.console.cli("transfer-leadership", "db-1")
    s.ana.open("/ui/cluster")
    s.ana.sees(".figure:has-text('Leader')", "db-1")
    s.ana.mark_document()
    s.admin.open("/ui/")
    world.db.kill()
    s.ana.sees(".figure:has-text('Leader')", "web-")
    s.ana.sees("#freshness", "Live")
    s.ana.require_same_document()
    s.admin.sees("#missing", "1 host did not respond: db-1")
    s.admin.sees(".tile[href$=db-1]", "Down")
    s.look("overview-host-down", s.admin)
    s.ana.open("/ui/hosts/db-1/why-not")
    s.ana.sees("main", "Only the host knows")
    s.ana.open("/ui/hosts/db-1")
    s.ana.sees("#incidents", "State unknown")
    s.ana.sees("#state", "db-1 did not respond")
    s.ana.page.get_by_label("Reason").fill("replacing the disk")
    s.ana.press("Start maintenance")
    s.ana.sees("#notice", "Started maintenance of db-1")


def a_page_says_when_it_is_stale(s):
    s.world.shop.kill()
    s.admin.sees("#banners", "its data may be stale")
    s.ana.sees("#stale", "no contact with a leader")
    s.world.console.kill()
    s.admin.sees("#stale", "The node does not respond")
    s.admin.sees("#hosts", "web-2")
    s.look("overview-stale", s.admin)


def pages_load_only_from_their_node_without_errors(s):
    own = tuple(s.world.url("/", node) for node in s.world.nodes)
    for visitor in (s.admin, s.ana):
        visitor.require_no_errors()
        require_equal("other origins", [u for u in visitor.urls if not u.startswith(own)], [])
