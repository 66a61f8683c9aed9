"""What `hale stats` reports, beside what the customers measured."""

import threading
import time

from host import ROOT, wait_for
from lab import each
from receivers import say
from traffic import status

# The time between two outages, and the error that is allowed for each.
PAUSE = 25
TOLERANCE = 6


class Stopwatch(threading.Thread):
    """Adds up the time in which a web host does not serve the shop."""

    def __init__(self, lab):
        super().__init__()
        self.hosts, self.seconds, self.stopped = lab.web, 0, threading.Event()
        lab.callback(self.stopped.set)
        self.start()

    def run(self):
        last = time.time()
        while not self.stopped.wait(0.2):
            if any(status(host) != 200 for host in self.hosts):
                self.seconds += time.time() - last
            last = time.time()


def restarts(host):
    """Returns the requests to start the shop. An open incident of nginx may make another."""
    return [request for request in host.hale("approve") if request["playbook"] == "service_restart"]


def reported_day(lab):
    """The report counts a day's outages and minutes as the customers measured them."""
    lab.start()
    (first, second), clock = lab.web, Stopwatch(lab)

    def recover():
        time.sleep(1)
        each(lab.web, lab.wait_until_serving)
        say("clients", f"{clock.seconds:.0f} s down so far")
        time.sleep(PAUSE)

    second.run("deploy 2")
    recover()
    first.crash("shop")
    recover()
    for host in lab.web:
        host.run("systemctl stop shop")
        request = wait_for("a request", lambda: restarts(first))[0]
        time.sleep(20)
        first.run(f"hale approve {request['id']}")
        recover()
        story = first.run(f"hale why {request['incident']}")
        lab.expect("by hand" not in story, "Hale's own restart is ascribed to a person")
    lab.db.run("printf '[decision]\\nmode = \"observe\"' >> /etc/hale/hale.toml")
    lab.db.run("systemctl reload hale")
    for has_precedent in (False, True):
        lab.db.wait_until("hale incidents --host db-1 --service postgresql | grep -i '^no '")
        broken_at = lab.step("the database crashes, and Hale only observes")
        lab.db.run("pkill -KILL postgres")
        page = lab.expect_page(broken_at, "postgresql")
        lab.expect(("the same outage on" in str(page.body)) == has_precedent, "wrong precedent")
        time.sleep(20)
        lab.db.run("systemctl start postgresql@15-main")
        recover()
        # A restart counts as the fix once the service has worked for 30 s.
        why = f"hale why {page.body['payload']['custom_details']['incident']}"
        wait_for("the restart in the timeline", lambda why=why: "by hand" in first.run(why))
    compare(lab, first, clock.seconds)


def compare(lab, host, seconds):
    say(host.name, host.run("hale stats --html /tmp/report.html"))
    (ROOT / "target").mkdir(exist_ok=True)
    (ROOT / "target/report.html").write_text(host.run("cat /tmp/report.html"))
    stats = host.hale("stats")
    expected = {
        "total": 5,
        "fixed_alone": 1,
        "fixed_with_approval": 2,
        "fixed_by_a_person": 2,
        "would_run_unattended": 2,
    }
    counts = {name: stats["outages"][name]["count"] for name in expected}
    lab.expect(counts == expected, f"the report counts {counts}")
    reported = stats["outages"]["total"]["minutes"] * 60
    say("clients", f"measured {seconds:.0f} s, and Hale reports {reported:.0f} s")
    lab.expect(abs(reported - seconds) <= TOLERANCE * expected["total"], "the minutes differ")
    lab.expect('level = "auto"' in str(stats["suggestions"]), "no setting is suggested")
