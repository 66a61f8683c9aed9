"""An ordinary day, compressed into minutes."""

import time

from lab import DEADLINE, DETECTION, each
from server_logs import errors_of_hale
from traffic import status

# The time between two pieces of work.
PAUSE = 10


def ordinary_day(lab):
    """Deploys, restarts, backups and bursts send no page. A bad release between them sends one."""
    lab.start()
    lab.web[1].run("/case/add-noise")
    morning(lab)
    page = outage(lab)
    afternoon(lab)
    lab.expect_only_page(page)
    # The load of the outer machine may cause a notice, but none about a service.
    hooks = [hook.body for hook in lab.receivers.hooks() if hook.body["service"]]
    outage_id = page.body["payload"]["custom_details"]["incident"]
    alerts = [hook["alert"] for hook in hooks if hook["incident"] == outage_id]
    sent = [hook["summary"] for hook in hooks if hook["alert"] not in alerts]
    lab.expect(not sent, f"ordinary work sent {sent}")
    ran = [record["decision"]["playbook_selected"] for record in lab.runs(lab.db)]
    lab.expect(not ran, f"Hale interfered with {ran}")
    pending = [request["playbook"] for request in lab.db.hale("approve")]
    lab.expect(not pending, f"requests are still pending for {pending}")
    errors = errors_of_hale(lab)
    lab.expect(not errors, "\n".join([f"Hale left {len(errors)} errors in logs:", *errors[:20]]))


def morning(lab):
    first, second = lab.web
    lab.step(f"stop the shop on {second.name} for 40 s")
    second.run("systemctl stop shop")
    time.sleep(40)
    lab.expect(second.hale("approve"), "no request to start the shop exists")
    work(lab, [second], "systemctl start shop")
    work(lab, [first], "deploy 2")
    work(lab, [second], "deploy 2")
    burst(lab)
    work(lab, [lab.db], "systemctl restart postgresql")
    work(lab, lab.web, "systemctl restart nginx")
    work(lab, lab.hosts, "logrotate --force /etc/logrotate.d/{nginx,postgresql-common,rsyslog}")
    work(lab, lab.hosts, "systemctl start backup")


def outage(lab):
    """Migrates, deploys a release that fails every request, and replaces it. Returns the page."""
    host = lab.web[0]
    lab.db.run("runuser -u postgres -- psql shop --command 'alter table orders add discount int'")
    broken_at = lab.step(f"OUTAGE: deploy a bad release on {host.name}")
    host.run("deploy 3 'apply_discount(path)'")
    page = lab.expect_page(broken_at, "shop", host.name)
    lab.expect("apply_discount" in str(page.body), "the page does not quote the error")
    lab.outlast_deadline(broken_at)
    lab.expect(status(host) == 500, "the bad release does not fail")
    lab.expect(not lab.receivers.is_resolved(page), "the page was resolved during the outage")
    work(lab, [host], "deploy 4")
    lab.wait_until_resolved(page)
    return page


def afternoon(lab):
    first, second = lab.web
    migration = f"systemctl stop shop && sleep {DETECTION + DEADLINE + 5} && deploy 4"
    work(lab, [second], f"hale maintenance run --service shop -- sh -c '{migration}'")
    work(lab, [first], "systemctl restart shop; systemctl reload nginx")
    work(lab, [lab.db], "systemctl start --no-block backup")
    burst(lab)
    lab.step("wait for late pages")
    time.sleep(DEADLINE)


def work(lab, hosts, script):
    lab.step(f"{', '.join(host.name for host in hosts)}: {script}")
    each(hosts, lambda host: host.run(script))
    each(lab.web, lab.wait_until_serving)
    time.sleep(PAUSE)


def burst(lab):
    lab.step("a burst of traffic")
    statuses = lab.traffic.burst()
    lab.expect(statuses == {200}, f"the burst was not harmless: the statuses were {statuses}")
