"""The last running node of three must either act or page."""

from host import wait_for
from lab import each
from traffic import status


def outage_without_quorum(lab):
    """A crash pages within the deadline while 2 of 3 nodes are dead, and is fixed afterwards."""
    lab.start()
    survivor, others = lab.web[0], [lab.db, lab.web[1]]
    lab.step("kill 2 of the 3 nodes")
    # A node that stops cleanly would hand over its seat. The stop only cancels the restart.
    each(others, lambda host: host.run("systemctl kill --signal=KILL hale; systemctl stop hale"))
    crashed_at = lab.step(f"OUTAGE: the shop crashes on {survivor.name}")
    survivor.crash("shop")
    page = lab.expect_page(crashed_at, "shop", survivor.name)
    lab.expect("quorum" in str(page.body), "the page does not say why Hale cannot act")
    lab.expect(status(survivor) == 502, "the shop was restarted without a quorum")

    lab.step("start the nodes")
    each(others, lambda host: host.run("systemctl start hale"))
    lab.wait_until_serving(survivor)
    for page in lab.receivers.pages():
        lab.wait_until_resolved(page)


def scale_in(lab):
    """Stopping 2 of 3 nodes cleanly sends no page, and the last one still fixes a crash."""
    lab.start()
    survivor, others = lab.web[0], [lab.db, lab.web[1]]
    lab.step("stop 2 of the 3 nodes at once")
    each(others, lambda host: host.run("systemctl stop hale"))
    lab.step(f"the shop crashes on {survivor.name}")
    survivor.crash("shop")
    wait_for("a run is recorded", lambda: lab.runs(survivor))
    lab.wait_until_serving(survivor)
    lab.step("start the nodes")
    each(others, lambda host: host.run("systemctl start hale"))
    survivor.wait_until("hale voters | grep -q 'quorum 2 of 3'")
    lab.expect(not lab.receivers.pages(), "a page was sent")
