"""A standing approval from its request to its revocation."""

from checks import require_equal, wait_for
from playwright.sync_api import expect
from world import World


class Doubtful(World):
    """web-2 asks only because it is never sure enough."""

    shop_mode = "safe"
    shop_sections = "[[decision.rules]]\nexecute_at = 1.0\n"


def states(s):
    listed = s.world.console.get("/v1/standing-approvals")["standing_approvals"]
    return [one["state"] for one in listed]


def an_approval_for_good_is_listed_and_can_be_revoked(s):
    s.ana.log_in("ana").open("/ui/autonomy")
    s.ana.sees("#standing-approvals", "There are none")
    s.world.break_shop()
    wait_for("the request", s.world.approvals)

    s.ana.open("/ui/approvals")
    s.look("approve-always", s.ana)
    s.ana.press("Approve always")
    s.ana.sees("#notice", "Once this run has worked")
    wait_for("the run to work", lambda: states(s) == ["active"])

    viewer = s.visitor()
    viewer.log_in("vic")
    viewer.open("/ui/autonomy")
    viewer.sees("#standing-approvals", "by ana")
    expect(viewer.page.get_by_role("button", name="Revoke")).to_have_count(0)

    s.ana.open("/ui/autonomy")
    s.ana.sees("#standing-approvals", "success on web-2")
    s.look("autonomy", s.ana)
    s.ana.press("Revoke")
    s.ana.sees("#standing-approvals", "ana revoked it")
    require_equal("states", states(s), ["ended"])
