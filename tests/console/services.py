"""What Hale covers, in the console and on the command line."""

from checks import require, require_equal, wait_for
from playwright.sync_api import expect


def printed(s, *arguments, codes=(0,)):
    return s.world.hale.text("services", *arguments, "--data-dir=web-1", codes=codes)


def handlings(s, service):
    (instance,) = s.world.console.cli("services", service)["services"]
    return {r["playbook"]: (r["handling"], r["reason"]) for r in instance["coverage"]["remedies"]}


def a_service_shows_its_evidence_gaps_and_remedies(s):
    s.admin.open("/ui/")
    s.admin.sees("#services tr:has-text('shop')", "its checks pass")
    s.admin.sees("#services tr:has-text('billing')", "Unknown")
    for keys, heading in {"gh": "Hosts", "gc": "Cluster", "gs": "Services"}.items():
        s.admin.open("/ui/")
        s.admin.page.keyboard.type(keys)
        expect(s.admin.page.locator("h1")).to_have_text(heading)
    s.look("services", s.admin)

    s.admin.page.get_by_role("link", name="shop", exact=True).click()
    text = " ".join(printed(s, "shop").split())
    for part in ["/health", "would miss", "Asks first", "Restart it after a crash"]:
        s.admin.sees("#instances", part)
        require(part in text, f"{part} is not in: {text}")
    require("Does alone" not in text, f"the mode `ask` is ignored: {text}")
    s.look("service", s.admin)

    # The settings are those of the service's host, and not of the one that is asked.
    asks = ("asks", "the node is in `ask` mode")
    require_equal("the shop's restart", handlings(s, "shop")["service_restart"], asks)
    require_equal("without a command", handlings(s, "billing")["service_restart"][0], "leaves")


def a_scope_hides_other_services(s):
    bill = s.visitor().log_in("bill")
    for path in ["/ui/", "/ui/services", "/ui/services/billing"]:
        bill.open(path)
        bill.sees("main", "billing")
        expect(bill.page.locator("main")).not_to_contain_text("shop")

    for name in ["bill", "dba"]:
        for path in ["/v1/services", "/v1/services?service=shop"]:
            _, body = s.world.console.request("GET", path, token=s.world.tokens[name])
            require(b"web-2" not in body, f"{name} sees {body}")


def a_failing_service_comes_first(s):
    visitor = s.visitor().log_in("vic")
    for path in ["/ui/", "/ui/services"]:
        visitor.open(path)
        expect(visitor.page.locator("main tbody tr").first).to_contain_text("shopFailing")
    first = printed(s, codes=(1,)).splitlines()[1]
    require_equal("the first row", first.split()[:3], ["shop", "failing", "web-2"])

    visitor.open("/ui/services/shop")
    expect(visitor.page.locator("#instances a[href^='/ui/incidents/']")).to_have_count(1)
    s.look("service-failing", visitor)


def a_fix_is_listed(s):
    wait_for("the fix", lambda: "service_restart fixed" in printed(s, codes=(0, 1)))
    visitor = s.visitor().log_in("vic")
    visitor.sees("#latest-fixes", "service_restart")


def a_dead_hosts_service_is_unknown(s):
    visitor = s.visitor().log_in("vic")
    visitor.sees("#services tr:has-text('billing')", "its host does not respond")
    require(
        "its host does not respond" in printed(s, "billing", codes=(1,)),
        "the command omits the host",
    )
