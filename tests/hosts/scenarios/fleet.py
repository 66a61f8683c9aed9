"""Faults of a service that runs on many hosts."""

import re
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from lab import RUNNER, each
from traffic import status

# A worker fails every request if this file is newer than the worker.
FAULT = "/var/tmp/shop-fault"
STARTED_AT = "systemctl show --value --property ExecMainStartTimestampMonotonic shop"
# The fault must stay away from the first host for this long.
TRIAL = 10
ALWAYS_ASK = "[decision]\nauto_revert = false\n"


def useless_restart(lab):
    """A restart that does not help runs on 1 of 8 hosts, and one page is sent."""
    lab.start(web_hosts=8)
    broken_at = lab.step("OUTAGE: all shops fail, also after a restart")
    each(lab.web, lambda host: host.run(f"touch --date=tomorrow {FAULT}"))
    page = lab.expect_page(broken_at, "shop")
    lab.wait_for_runs(1)
    lab.outlast_deadline(time.time())
    lab.expect(len(lab.restarted()) == 1, f"the shop was restarted on {lab.restarted()}")
    stops = [hook for hook in lab.receivers.hooks() if "stopped the rollout" in hook.body["text"]]
    lab.expect(len(stops) == 1, f"{len(stops)} messages say that the rollout has stopped")

    lab.step("the fault ends")
    each(lab.web, lambda host: host.run(f"rm {FAULT}"))
    lab.wait_until_resolved(page)
    lab.expect_only_page(page)
    expect_no_breaker(lab)


class Partner(BaseHTTPRequestHandler):
    """An API outside the cluster."""

    status = 200

    def do_GET(self):
        self.send_response(Partner.status)
        self.end_headers()

    def log_message(self, *_):
        pass


def shared_upstream_fails_a_check(lab):
    """A check that fails on 10 hosts because of their upstream causes one restart and one page."""
    lab.start(web_hosts=10)
    partner = ThreadingHTTPServer((RUNNER, 0), Partner)
    threading.Thread(target=partner.serve_forever, daemon=True).start()
    lab.callback(partner.shutdown)

    lab.step("each shop gets a check that needs the partner")
    request = f"curl --fail --silent --show-error http://{RUNNER}:{partner.server_port}/"
    each(lab.web, lambda host: host.run(f"hale watch checkout --service shop -- {request}"))
    time.sleep(30)

    broken_at = lab.step("OUTAGE: the partner fails")
    Partner.status = 500
    page = lab.expect_page(broken_at, "shop")
    lab.wait_for_runs(1)
    lab.outlast_deadline(time.time())
    starts = [host.starts("shop") for host in lab.web]
    lab.insist(sum(starts) <= len(starts) + 1, f"the shops were started {starts} times")

    lab.step("the partner works again")
    Partner.status = 200
    lab.wait_until_resolved(page)
    lab.expect_only_page(page)
    expect_no_breaker(lab)


def useful_restart(lab):
    """A restart that helps is verified on one host, and then reaches all 8."""
    lab.start(web_hosts=8)
    lab.step("OUTAGE: all shops fail until they are restarted")
    each(lab.web, lambda host: host.run(f"touch {FAULT}"))
    for host in lab.web:
        lab.wait_until_serving(host)
    lab.step("all shops work")
    lab.wait_for_runs(8)
    starts = [host.starts("shop") for host in lab.web]
    lab.expect(starts == [2] * 8, f"the shops were started {starts} times")
    first, second, *_ = sorted(int(host.run(STARTED_AT)) / 1e6 for host in lab.web)
    lab.expect(second - first >= TRIAL, f"the second host followed after {second - first:.0f} s")
    # The last hosts may wait for longer than the deadline.
    for page in lab.receivers.pages()[:1]:
        lab.wait_until_resolved(page)
        lab.expect_only_page(page)
    expect_no_breaker(lab)


def fault_returns_after_each_restart(lab):
    """A release that fails soon after each start is one page, which stays open."""
    lab.start(web_hosts=3)
    broken_at = lab.step("OUTAGE: deploy a release that works for only 30 s")
    fault = 'assert time.time() - STARTED_AT < 30, "the lease has expired"'
    each(lab.web, lambda host: host.run(f"deploy 9 '{fault}'"))
    time.sleep(240)
    pages, hooks = lab.receivers.pages(broken_at), lab.receivers.hooks(broken_at)
    lab.expect(len(pages) == 1, f"{len(pages)} pages were sent")
    lab.expect(not any(map(lab.receivers.is_resolved, pages)), "the page was resolved")
    lab.expect(any("release_restore" in str(hook.body) for hook in hooks), "no restore was offered")


def one_approval(lab):
    """A bad release on 3 hosts is one page, and one approval reverts it everywhere."""
    lab.start(web_hosts=3, config=ALWAYS_ASK)
    broken_at = lab.step("OUTAGE: deploy a bad release on all hosts")
    each(lab.web, lambda host: host.run("deploy 2 'import pricing_rules'"))
    page = lab.expect_page(broken_at, "shop")
    lab.approve(*lab.web)
    each(lab.web, lab.wait_until_serving)
    lab.wait_until_resolved(page)
    lab.expect_only_page(page)
    expect_no_breaker(lab)


def bad_release_on_one_host(lab):
    """The page compares the failing host's release with that of its healthy peers."""
    lab.start(web_hosts=3, config=ALWAYS_ASK)
    *healthy, host = lab.web
    broken_at = lab.step(f"OUTAGE: deploy a bad release on {host.name}")
    host.run("deploy 42 'import pricing_rules'")
    page = lab.expect_page(broken_at, "shop", host.name)
    text = page.body["payload"]["custom_details"]["text"]
    lab.expect(re.search(r"\b42\b.* 2 healthy hosts .*\b1\b", text), "the page has no comparison")
    lab.approve(host)
    lab.wait_until_serving(host)
    lab.wait_until_resolved(page)
    lab.expect_only_page(page)
    lab.expect(lab.restarted() == [host.name], f"the shop was restarted on {lab.restarted()}")
    lab.expect(each(healthy, status) == [200, 200], "a healthy host fails")


def expect_no_breaker(lab):
    outcomes = [hook.body["outcome"] for hook in lab.receivers.hooks()]
    lab.expect("circuit_breaker" not in outcomes, "a host that waited its turn sent a message")
