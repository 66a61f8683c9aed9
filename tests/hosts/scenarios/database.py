"""A database that fails is one page, however many services fail with it."""

import time

from host import wait_for
from lab import each
from traffic import status

SCANS = "/srv/archive/scans.dat"
# Also takes the space that Hale releases from its own reserve, for 10 min at most.
ARCHIVE = f"for _ in $(seq 3000); do head --bytes=3G /dev/zero >>{SCANS} 2>&-; sleep 0.2; done"
# Makes PostgreSQL use up its WAL segments, as a few hours of orders would.
WRITE_UNTIL_IT_FAILS = """
    for _ in {1..50}; do
      runuser -u postgres -- psql -c 'select txid_current()' -c 'select pg_switch_wal()' || exit 0
    done
    exit 1
"""


def database_stopped(lab):
    """One page names the stopped database. An unrelated crash meanwhile is still fixed."""
    lab.start()
    stopped_at = lab.step("OUTAGE: stop the database")
    lab.db.run("systemctl stop postgresql@15-main")
    page = expect_one_cause(lab, stopped_at)
    for text in ["postgresql on db-1 is stopped", "hale approve"]:
        lab.expect(text in str(page.body), f"the page does not say `{text}`")

    host = lab.web[1]
    lab.step(f"nginx crashes on {host.name}")
    host.crash("nginx")
    wait_for("Hale restarts nginx", lambda: host.starts("nginx") == 2 and status(host) == 503)

    lab.approve(lab.db)
    expect_recovery(lab, page)


def database_host_dies(lab):
    """One page names the dead host and its database."""
    lab.start()
    died_at = lab.step("OUTAGE: the database's host loses power")
    lab.db.power_off()
    page = expect_one_cause(lab, died_at)
    lab.expect_only_page(page)


def database_disk_full(lab):
    """One page names the database and the file that fills its disk, which Hale leaves alone."""
    lab.start()
    lab.step("an archive fills the database's disk")
    lab.db.write("/srv/archive/run", ARCHIVE)
    lab.db.run("systemd-run --unit=archive sh /srv/archive/run")
    lab.db.wait_until("(( $(df --output=avail / | tail -1) < 1024 ))")
    filled_at = lab.step("OUTAGE: the disk is full")
    size = int(lab.db.run(f"stat --format=%s {SCANS}"))
    lab.db.run(WRITE_UNTIL_IT_FAILS)
    page = expect_one_cause(lab, filled_at)
    lab.expect(SCANS in str(page.body), "the page does not say what fills the disk")
    lab.expect(int(lab.db.run(f"stat --format=%s {SCANS}")) >= size, "the archive lost data")

    lab.step("remove the archive")
    lab.db.run(f"systemctl stop archive; rm {SCANS}")
    expect_recovery(lab, page)


def expect_one_cause(lab, since):
    """Returns the page about the database, once those of its dependents would have come too."""
    page = lab.expect_page(since, lab.db.name)
    for word in ["postgresql", "shop", *(host.name for host in lab.web)]:
        lab.expect(word in str(page.body), f"the page does not name {word}")
    lab.outlast_deadline(max(since, page.at - 30))
    for host in lab.web:
        lab.expect(status(host) != 200, f"the shop on {host.name} works without its database")
        lab.expect(host.starts("nginx") == 1, f"nginx was restarted on {host.name}")
    lab.expect(not lab.restarted(), f"the shop was restarted on {lab.restarted()}")
    asked = [r["playbook"] for r in lab.web[0].hale("approve") if r["host"] != lab.db.name]
    lab.expect(not asked, f"approval was requested for dependents: {asked}")
    return page


def expect_recovery(lab, page):
    each(lab.web, lab.wait_until_serving)
    lab.wait_until_resolved(page)
    lab.step("wait for late pages and restarts")
    time.sleep(20)
    lab.expect(not lab.restarted(), f"the shop recovered, but was restarted on {lab.restarted()}")
    lab.expect_only_page(page)
