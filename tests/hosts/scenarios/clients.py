"""Faults that no health check shows."""

import time

from host import wait_for
from lab import DEADLINE, each
from traffic import status

PSQL = "cd /; runuser -u postgres -- psql --set ON_ERROR_STOP=1 shop"
# The time in which the nodes see the usual requests.
WARM_UP = 15


def has_sent(lab, since, *words):
    return any(all(w in str(hook.body) for w in words) for hook in lab.receivers.hooks(since))


def await_page(lab, since, words):
    """Waits for the page of an outage, and fails if another one follows."""
    page = wait_for("a page arrives", lambda: lab.receivers.pages(since), 120)[0]
    lab.expect(words in str(page.body), f"the page lacks `{words}`")
    time.sleep(DEADLINE / 2)
    lab.expect_only_page(page)
    return page


def all_requests_fail_but_not_the_check(lab):
    """A release that fails everything but /health pages, and one approval restores it."""
    lab.start()
    time.sleep(WARM_UP)
    since = lab.step("OUTAGE: a release fails every path except /health")
    each(lab.web, lambda host: host.run("""deploy 7 'path == "/health" or price_of(path)'"""))
    page = await_page(lab, since, "status 500")
    lab.expect(has_sent(lab, since, "release_restore"), "no restore was offered")
    lab.approve(*lab.web)
    lab.wait_until_resolved(page)
    lab.expect(set(each(lab.web, status)) == {200}, "the shop still fails")


def every_order_fails(lab):
    """Failures on one path page once, and start no run."""
    lab.start()
    time.sleep(WARM_UP)
    since = lab.step("OUTAGE: the sequence of the orders is exhausted")
    lab.db.run(PSQL, "select setval('orders_id_seq', 2147483647)")
    await_page(lab, since, "status 503")
    lab.expect(not lab.runs(lab.db), "a playbook ran")


def slow_database(lab):
    """Slow requests page, although nginx logs no durations."""
    lab.start()
    time.sleep(WARM_UP)
    since = lab.step("OUTAGE: each read takes 2.5 s")
    view = "create view orders as select * from stored where (select pg_sleep(2.5)::text) = ''"
    lab.db.run(PSQL, f"alter table orders rename to stored; set role shop; {view}")
    await_page(lab, since, "shop")


def jobs_and_workers_fail(lab):
    """A slow crash loop, a failed timer and a failed cron job are reported."""
    lab.start(web_hosts=1)
    since = lab.step("OUTAGE: a worker crashes every 45 s, and two jobs fail")
    lab.web[0].run("/case/add-failing-jobs")
    for words in [("mailer", "keeps crashing"), ("no rates for today",), ("cron job", "exit 3")]:
        wait_for(f"a message has {words}", lambda words=words: has_sent(lab, since, *words), 300)
