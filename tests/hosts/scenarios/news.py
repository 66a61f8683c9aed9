"""Outages that an open page, a window or a clean stop must not hide."""

import time

from host import wait_for
from lab import each

from .clients import has_sent
from .fleet import ALWAYS_ASK


def second_cause_with_the_same_symptom(lab):
    """One host has a bad release. When the others fail for another reason, that pages again."""
    lab.start(web_hosts=3, config=ALWAYS_ASK)
    canary, *others = lab.web
    since = lab.step(f"OUTAGE: a bad release on {canary.name}")
    canary.run("deploy 8 'apply_discount(path)'")
    lab.expect_page(since, canary.name)
    since = lab.step("OUTAGE: the other hosts get a wrong setting, so no host serves")
    wrong = "echo DB_HOST=localhost >/etc/shop/shop.env; systemctl restart shop"
    each(others, lambda host: host.run(wrong))
    lab.outlast_deadline(since + 10)
    lab.expect(len(lab.receivers.pages(since)) == 1, "the second cause was not one page")
    lab.expect(has_sent(lab, since, "shop.env"), "no message names the second cause")


def bad_release_during_database_maintenance(lab):
    """A window on the database covers its clients, but not a client's own fault."""
    lab.start(web_hosts=3)
    lab.db.run("hale maintenance start --service postgresql --for 10m --reason upgrade")
    lab.db.run("systemctl stop postgresql@15-main")
    time.sleep(10)
    broken, covered, _ = lab.web
    since = lab.step(f"OUTAGE: a bad release on {broken.name}")
    broken.run("deploy 14 'apply_vat(path)'")
    time.sleep(110)
    lab.expect(has_sent(lab, since, "apply_vat"), "no message reports the bad release")
    sources = {page.body["payload"]["source"] for page in lab.receivers.pages()}
    lab.expect(sources <= {broken.name}, f"{sources} paged")
    lab.expect("stage `window`" in covered.run(f"hale why-not {covered.name}"), "no stage is named")


def host_never_returns(lab):
    """A host that shuts down cleanly and stays off is reported after 10 minutes."""
    lab.start(web_hosts=3)
    host = lab.web[2]
    since = lab.step(f"OUTAGE: {host.name} shuts down, as for a reboot, and stays off")
    host.attempt("systemctl poweroff")
    page = wait_for("a page arrives", lambda: lab.receivers.pages(since), 660)[0]
    lab.expect(page.at - since >= 590, "a reboot would have paged")
    lab.expect(has_sent(lab, since, host.name, "shop", "stopped cleanly"), "the page is unclear")
