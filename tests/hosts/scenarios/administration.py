"""Ordinary administration of one host, whose services Hale discovers. None of it is a fault."""

import time

from lab import DEADLINE, Lab

SERVERS = "redis-server postgresql@15-main nginx cron"
PSQL = "runuser -u postgres -- env --chdir=/ psql shop --command"
RELOADS = f"""
    sed -i '/listen 80/a client_max_body_size 8m;' /etc/nginx/sites-available/default
    {PSQL} "alter system set work_mem = '8MB'"
    systemctl reload nginx postgresql@15-main
    redis-cli config set maxmemory 200mb; redis-cli config rewrite
"""
RESTARTS = f"""
    systemctl daemon-reload
    for name in {SERVERS}; do systemctl stop $name; sleep 3; systemctl start $name; done
"""
BACKUP = """
    runuser -u postgres -- env --chdir=/ pg_dump shop | gzip >/var/backups/shop.sql.gz
    redis-cli bgsave; tar --create --gzip --file /var/backups/files.tgz --directory / srv etc
"""
MAINTENANCE = "touch /var/www/maintenance; sleep 75; rm /var/www/maintenance"
# A container ends when it reboots, so its services stop and start together instead.
REBOOT = f"systemctl stop hale shop {SERVERS}; sleep 5; systemctl start hale shop {SERVERS}"


def pull(release: int, start_seconds: int) -> str:
    """Returns the script that puts a release into the checkout."""
    return f"""
        cd /srv/source
        sed -i '/^RELEASE/s/= .*/= {release}, {start_seconds}/' wsgi.py
        git commit --all --message 'Release {release}'
        git -C /srv/shop/app pull --ff-only
    """


def deploy(release: int, start_seconds: int) -> str:
    return f"{pull(release, start_seconds)} systemctl restart shop"


MIGRATION = f"""
    systemctl stop shop; {pull(3, 0)}
    {PSQL} 'alter table items add note text'; sleep 24; systemctl start shop
"""
# Each piece of work, with the seconds until the next.
WORK = [
    ("rotate the logs", "logrotate --force /etc/logrotate.conf || true", 15),
    ("reload the servers", RELOADS, 20),
    ("deploy with a start of 10 s", deploy(2, 10), 50),
    ("restart the servers, as after an upgrade", RESTARTS, 40),
    ("a crawler causes 404, 500 and 499", "/case/crawl 80", 10),
    ("back up", BACKUP, 15),
    ("stop, migrate and start in 25 s", MIGRATION, 40),
    ("show a maintenance page for 75 s", MAINTENANCE, 30),
    ("deploy with a start of 40 s", deploy(4, 40), 100),
    ("deploy with a start of 2 s", deploy(5, 2), 30),
    ("reboot", REBOOT, DEADLINE + 10),
]


def administration(lab: Lab) -> None:
    """Slow deploys, a crawler, a maintenance page and a reboot send no page and start no run."""
    lab.start_alone("/case/set-up-catalog")
    (host,) = lab.web
    for title, script, pause in WORK:
        lab.step(title)
        host.run(script)
        time.sleep(pause)
        lab.wait_until_serving(host)
        print(host.attempt("hale incidents").stdout)

    pages = [page.body["payload"]["summary"] for page in lab.receivers.pages()]
    lab.expect(not pages, f"ordinary work paged: {pages}")
    ran = [record["decision"]["playbook_selected"] for record in lab.runs(host)]
    lab.expect(not ran, f"Hale interfered with {ran}")
    lab.expect(" page " not in host.attempt("hale incidents").stdout, "an outage is still open")
