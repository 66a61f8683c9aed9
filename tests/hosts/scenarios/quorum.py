"""A node that cannot act must still page."""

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
