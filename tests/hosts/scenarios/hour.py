"""An hour of ordinary life for 5 applications on 3 hosts. Only one cron job fails."""

import functools
import itertools
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from host import ROOT, Host, wait_for
from lab import DEADLINE, Lab, each
from overview import Overview
from public import STACKS, Site, user_of
from receivers import Message, say
from visitors import Visitor, guess_imap, try_to_relay, write_to_unknown_user

MINUTE = 60
# The applications of each host.
FLEET = {"press-1": ["wordpress", "nodered"], "news-1": ["wagtail"], "forge-1": ["gitea", "mail"]}
# Requests that make an application fail by its own fault: a file that cannot run alone, and a
# character that PostgreSQL rejects.
BLOG_BUG = "/wp-includes/rss.php"
GAZETTE_BUG = "/search/?query=%00"

# Debian's cron logs a failed job only with this option. The job runs every 2 min.
CRON = """
    echo "EXTRA_OPTS='-L 15'" >>/etc/default/cron
    printf '#!/bin/sh\\ntest ! -e /run/export-fails\\n' | install /dev/stdin /usr/local/bin/export-orders
    echo '*/2 * * * * root /usr/local/bin/export-orders' >/etc/cron.d/export-orders
    systemctl enable --now cron
"""
# The package that is installed, under a higher version. Its scripts restart the server.
UPGRADE_PHP = """
    dpkg-deb --raw-extract /var/cache/field/php8.2-fpm_*.deb /tmp/php
    sed -i '/^Version:/s/$/+1/' /tmp/php/DEBIAN/control
    dpkg-deb -Znone --build /tmp/php /tmp/php.deb
    dpkg --install --force-confold /tmp/php.deb
"""
UPGRADE_GITEA = """
    cp /usr/local/bin/gitea /tmp/gitea; echo >>/tmp/gitea
    systemctl stop gitea; install /tmp/gitea /usr/local/bin/; rm /tmp/gitea; systemctl start gitea
"""
UPGRADE_PLUGIN = "sed -i s/2.3.0/2.4.0/ /var/lib/wordpress/wp-content/plugins/share-cards/*.php"
RELEASE = """release 'Note the owner' 'echo "# The web team owns this." >>home/views.py'"""
DUMP_BLOG = "mariadb-dump lantern | gzip >/var/backups/lantern.sql.gz"
DUMP_GAZETTE = "cd /; runuser -u postgres -- pg_dump gazette | gzip >/var/backups/gazette.sql.gz"
ROTATE = "logrotate --force /etc/logrotate.conf || true"


@functools.cache
def field_image() -> Path:
    return Path(subprocess.check_output([ROOT / "tests/field/image"], text=True).strip())


def install(names: list[str]) -> None:
    """Installs what this scenario needs, while the machine's network is still there."""
    if "healthy_hour" in names:
        field_image()


def start_applications(lab: Lab, host: Host) -> None:
    """Starts a host's applications, and the machines around it that they use."""
    state = Path(lab.enter_context(tempfile.TemporaryDirectory()), "state")
    enter = ["nsenter", "--target", host.leader, "--net"]
    neighbours = subprocess.Popen([*enter, sys.executable, STACKS / "neighbours", state])
    lab.callback(neighbours.wait)
    lab.callback(neighbours.kill)

    host.run(f"echo 127.0.1.1 {host.name}.example >>/etc/hosts; {CRON}")
    for stack in FLEET[host.name]:
        host.run((STACKS / stack / "start").read_text())
        host.wait_until((STACKS / stack / "check").read_text())


class Fleet:
    """The hosts with their public, and what happens to them in an hour."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.press, self.news, self.forge = lab.start_servers(list(FLEET), field_image())
        each(lab.hosts, lambda host: start_applications(lab, host))
        self.blog = Site(self.press, "lantern.example", ["/", "/?p=1", "/?s=hours", "/?feed=rss2"])
        self.gazette = Site(self.news, "gazette.example", ["/", "/letters/", "/donate/"])
        self.code = Site(self.forge, "forge.example", ["/", "/tove/ledger", "/explore/repos"])
        self.sites = [self.blog, self.gazette, self.code]

        stacks = [(stack, host) for host in lab.hosts for stack in FLEET[host.name]]
        self.users = {stack: Visitor(user_of(stack), host, 8) for stack, host in stacks}
        self.readers = [Visitor(site.read, site.host, 1.5) for site in self.sites]
        lab.callback(self.fall_silent)

    def public(self) -> list[Visitor]:
        return [*self.users.values(), *self.readers]

    def fall_silent(self) -> None:
        for visitor in self.public():
            visitor.stop()

    def come_back(self) -> None:
        for visitor in self.public():
            visitor.start()

    def scan(self) -> None:
        for site in self.sites:
            site.scan()
        for attempt in (try_to_relay, write_to_unknown_user, guess_imap) * 2:
            attempt(self.forge)

    def meet_bugs(self) -> None:
        statuses = [self.blog.get(BLOG_BUG), self.gazette.get(GAZETTE_BUG)]
        self.lab.insist(statuses == [500, 500], f"the bugs respond with {statuses}")

    def retire_nodered(self) -> None:
        self.users.pop("nodered").stop()
        self.press.run("systemctl disable --now nodered")

    def schedule(self) -> list[tuple[float, str, Callable[[], object]]]:
        """Returns the events of the hour, each with its minute."""
        press, news, forge, hosts = self.press, self.news, self.forge, self.lab.hosts
        events: list[tuple[float, str, Callable[[], object]]] = [
            (7, "a rush on the blog", self.blog.burst),
            (10, "dump the databases", lambda: (press.run(DUMP_BLOG), news.run(DUMP_GAZETTE))),
            (13, "upgrade PHP-FPM", lambda: press.run(UPGRADE_PHP)),
            (16, "release the gazette", lambda: news.run(RELEASE)),
            (18, "a rush on the gazette", self.gazette.burst),
            (20, "all clients leave", self.fall_silent),
            (27, "the clients return", self.come_back),
            (27, "a rush on the forge", self.code.burst),
            (29, "upgrade Gitea", lambda: forge.run(UPGRADE_GITEA)),
            (31, "upgrade a plugin", lambda: press.run(UPGRADE_PLUGIN)),
            (33, "rotate the logs", lambda: each(hosts, lambda host: host.run(ROTATE))),
            (36, f"reboot {news.name}", lambda: self.lab.reboot(news)),
            (42, "retire Node-RED", self.retire_nodered),
            (45, "all clients leave", self.fall_silent),
            (48, "the clients return", self.come_back),
            (50, "a rush on the blog", self.blog.burst),
        ]
        events += [(minute, "scanners", self.scan) for minute in (4, 12, 23, 25, 34, 40, 46)]
        events += [(minute, "status 500", self.meet_bugs) for minute in (6, 15, 24, 32, 44)]
        return sorted(events, key=lambda event: event[0])


def is_about_job(hook: Message) -> bool:
    return "export-orders" in hook.body["summary"]


def fail_one_job(lab: Lab, host: Host) -> None:
    """Makes a job fail until that is announced. Its next run succeeds."""
    since = lab.step("FAULT: the export fails")
    host.run("touch /run/export-fails")
    hooks = functools.partial(lab.receivers.hooks, since)
    wait_for("the job is announced", lambda: any(map(is_about_job, hooks())), 300)
    host.run("rm /run/export-fails")


def healthy_hour(lab: Lab) -> None:
    """Bursts, silences, scanners, upgrades and a reboot send nothing; a failed job does. 65 min."""
    fleet = Fleet(lab)
    lab.start_nodes_with_receivers()
    overview, began = Overview(fleet.press), time.time()
    # The headlines in the order of their appearance, each with its time.
    headlines: list[tuple[float, str, str]] = []

    def look(_: Host) -> None:
        tone, text = overview.headline()
        if not headlines or headlines[-1][1:] != (tone, text):
            say("overview", f"{tone}: {text}")
            headlines.append((time.time(), tone, text))

    def wait_until(minute: float) -> None:
        time.sleep(max(0, began + minute * MINUTE - time.time()))

    wait_for("the overview is green", lambda: overview.headline()[0] == "good")
    watcher = Visitor(look, fleet.press, 10)
    lab.callback(watcher.stop)
    for minute, title, act in fleet.schedule():
        wait_until(minute)
        lab.step(title)
        act()

    wait_until(52)
    overview.photograph("before-the-job")
    failed_at = time.time()
    fail_one_job(lab, fleet.forge)
    overview.photograph("failed-job")
    wait_until(60)
    overview.photograph("end")
    judge(lab, fleet, headlines, failed_at)


def judge(
    lab: Lab, fleet: Fleet, headlines: list[tuple[float, str, str]], failed_at: float
) -> None:
    # Silence proves nothing if the applications were down, or if Hale did not see them.
    since = time.time()
    wait_for("all clients are served", lambda: all(one.works(since) for one in fleet.public()))
    say("statuses", str({site.name: dict(site.statuses) for site in fleet.sites}))
    services = fleet.press.attempt("hale services; hale incidents --state all; hale stats").stdout
    say(fleet.press.name, services)
    for name in ("apache2", "gunicorn", "gitea", "postfix"):
        lab.insist(f"\n{name}" in services, f"Hale does not watch {name}")

    ran = [record["decision"]["playbook_selected"] for record in lab.runs(fleet.press)]
    lab.insist(not ran, f"Hale interfered with {ran}")
    lab.expect(not lab.receivers.pages(), "a page was sent")
    sent = [hook for hook in lab.receivers.hooks() if hook.body["outcome"] != "digest"]
    others = [hook.body["summary"] for hook in sent if not is_about_job(hook)]
    lab.expect(not others, f"these messages are not about the job: {others}")
    opened = [hook for hook in sent if hook.body["type"] == "alert.triggered"]
    lab.expect(len(opened) == 1, f"{len(opened)} alerts were opened")

    # The job's open alert needs a person, so it may turn the overview amber until the next run.
    # While a service or a host is really down for its administration, the overview may say so.
    for (at, tone, text), (until, *_) in itertools.pairwise(headlines):
        is_brief_note = tone in ("info", "neutral") and until - at < DEADLINE
        is_job = at >= failed_at and tone in ("info", "warn")
        problem = f"the overview showed `{text}` for {until - at:.0f} s"
        lab.expect(tone == "good" or is_brief_note or is_job, problem)
    lab.expect(headlines[-1][1] == "good", f"the overview ends with {headlines[-1][2]}")
