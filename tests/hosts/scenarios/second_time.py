"""An outage that only the restart of a hidden dependency ends, and that returns."""

import dataclasses
import functools
import json
import os
import shutil
import subprocess
import time
from pathlib import Path

from host import ROOT, wait_for
from lab import server_image
from receivers import say

from .fleet import FAULT

SET_UP = "/case/set-up-templates"
FIX = "templates was restarted (sudo, ana)"
# The time in which Hale confirms a recovery, and shares its fix.
LEARNING = 40
KIOSK = """
[[telemetry.checks]]
name = "page"
service = "kiosk"
argv = ["sh", "-c", "curl --silent --show-error --fail 127.0.0.1:8470 || exit 2"]
"""


@functools.cache
def docker_image():
    builder = ROOT / "tests/field/image-small"
    return Path(subprocess.check_output([builder], text=True).strip())


def install(names):
    """Installs what these scenarios need, while the machine's network is still there."""
    if "learned_fix_of_a_container" in names:
        docker_image()
    if {"learned_fix", "coincidence_is_no_fix"} & set(names):
        server_image()


def start(lab, web_hosts):
    """Starts hosts that have sudo."""
    lab.parts = dataclasses.replace(lab.parts, image=server_image())
    lab.start(web_hosts, set_up=SET_UP)


def fail(lab, host):
    """Makes a shop fail, also after its own restart."""
    broken_at = lab.step(f"OUTAGE: the shop on {host.name} fails")
    host.run(f"touch --date=tomorrow {FAULT}")
    return broken_at


def sudo(lab, host, command):
    lab.step(f"ana runs `sudo {command}` on {host.name}")
    host.run(f"runuser --user ana -- sudo {command}")


def await_message(lab, since, text):
    def matching():
        return [hook for hook in lab.receivers.hooks(since) if text in str(hook.body)]

    return wait_for(f"a message says `{text}`", matching, 240)[0]


def await_offer(host):
    def offers():
        return [one for one in host.hale("approve") if one["playbook"] == "learned_fix"]

    return wait_for("the earlier fix is offered", offers)[0]["id"]


def await_standing(host, state):
    def matching():
        return [one for one in host.hale("standing") if one["state"] == state]

    return wait_for(f"the standing approval is {state}", matching, 240)[0]


def fail_in_vain(lab, host):
    """Returns once Hale's own restart has failed."""
    broken_at = fail(lab, host)
    wait_for("Hale's restart is recorded", lambda: lab.runs(host), 240)
    return broken_at


def leader_seen_by(host):
    members = json.loads(host.attempt("hale members --json").stdout or "[]")
    return next((one["host"] for one in members if one["seat"] == "leader"), None)


def lose_the_leader(lab):
    """Kills the leader, and expects its successor to know the standing approval."""
    name = wait_for("the cluster has a leader", lambda: leader_seen_by(lab.db))
    leader = next(host for host in lab.hosts if host.name == name)
    other = next(host for host in lab.hosts if host is not leader)
    lab.step(f"the leader, {name}, is killed")
    leader.run("systemctl kill --signal=KILL hale; systemctl stop hale")
    wait_for("another node leads", lambda: leader_seen_by(other) not in (None, name))
    await_standing(other, "active")
    leader.run("systemctl start hale")
    leader.wait_until("curl --silent --fail 127.0.0.1:7117/readyz")


def upgrade(lab, binary):
    lab.step("the nodes are upgraded one after another")
    for host in lab.hosts:
        host.run("rm /usr/bin/hale")
        shutil.copy(binary, f"/proc/{host.leader}/root/usr/bin/hale")
        host.run("systemctl restart hale")
        host.wait_until("curl --silent --fail 127.0.0.1:7117/readyz")


def learned_fix(lab):
    """A fix by hand on one host is offered on another, approved for good, and then runs alone."""
    binary = lab.parts.hale
    earlier = Path(os.environ.get("HALE_EARLIER_BIN", binary)).resolve()
    lab.parts = dataclasses.replace(lab.parts, hale=earlier)
    start(lab, web_hosts=2)
    first, second = lab.web
    broken_at = fail_in_vain(lab, first)
    first.run("logger --tag sudo 'eve : PWD=/ ; USER=root ; COMMAND=/bin/forged'")
    sudo(lab, first, "systemctl restart templates")
    await_message(lab, broken_at, FIX)
    time.sleep(LEARNING)

    lab.step("the commands become a draft, which runs nothing")
    incident = lab.runs(first)[0]["incident_id"]
    say(first.name, first.run(f"hale why {incident}"))
    first.run(f"hale playbook new shop_fix --from-incident {incident} --dir /root/runbooks")
    draft = first.run("cat /root/runbooks/shop_fix.sh")
    lab.expect("\n# /usr/bin/systemctl restart templates" in draft, f"the draft is {draft}")
    lab.insist("forged" not in draft, "a forged line is quoted as a command")

    broken_at = fail(lab, second)
    request = await_offer(second)
    await_message(lab, broken_at, FIX)
    lab.expect(second.starts("shop") == 1, "the useless restart was repeated")
    lab.insist(second.starts("templates") == 1, "the learned fix ran without approval")
    say(second.name, second.run(f"hale approve {request} --always"))
    await_standing(second, "active")

    lose_the_leader(lab)
    upgrade(lab, binary)
    time.sleep(LEARNING)

    broken_at = fail(lab, first)
    await_message(lab, broken_at, f"standing approval {request}")
    lab.expect(not lab.receivers.pages(broken_at), "the third outage has paged")
    cited = lab.runs(first)[-1]["decision"].get("standing_approval")
    lab.expect(cited == request, f"the record cites {cited}")
    say(first.name, first.run("hale standing; hale stats"))

    lab.step("the fault returns at once")
    starts = first.starts("templates")
    fail(lab, first)
    await_standing(first, "ended")
    await_offer(first)
    lab.insist(first.starts("templates") == starts, "a relapse was fixed unattended")


def coincidence_is_no_fix(lab):
    """A restart just before an outage ends by itself is only offered, and never runs alone."""
    start(lab, web_hosts=1)
    (host,) = lab.web
    broken_at = fail_in_vain(lab, host)
    sudo(lab, host, "systemctl restart cron")
    host.run(f"rm {FAULT}")
    await_message(lab, broken_at, "was restarted (sudo, ana)")
    time.sleep(LEARNING)

    broken_at, starts = fail(lab, host), host.starts("cron")
    request = await_offer(host)
    lab.insist(host.starts("cron") == starts, "a coincidence was repeated unattended")
    say(host.name, host.run(f"hale approve {request} --always"))
    standing = await_standing(host, "ended")
    lab.insist(standing["uses"] == 0, "a useless fix has run unattended")

    lab.step("a restart does not help, and the fault ends much later")
    wait_for("Hale has given up", lambda: not host.hale("leases")["leases"], 240)
    sudo(lab, host, "systemctl restart rsyslog")
    time.sleep(100)
    host.run(f"rm {FAULT}")
    await_message(lab, broken_at, "ended by itself")


def learned_fix_of_a_container(lab):
    """The restart of another container is learned, offered and approved for good."""
    files = [f"gallery/fixtures/container_engine/{name}" for name in ["lib.sh", "runc"]]
    host = lab.start_server("/case/set-up-kiosk", docker_image(), files)
    lab.start_node_with_webhook()
    host.run("cat >>/etc/hale/hale.toml; systemctl reload hale", KIOSK)
    time.sleep(LEARNING)

    broken_at = lab.step("OUTAGE: the kiosk loses its page")
    host.run("rm /srv/pages/index.html")
    wait_for("Hale's restart is recorded", lambda: lab.runs(host), 240)
    host.run("docker restart --time 1 renderer")
    await_message(lab, broken_at, "renderer was restarted")
    time.sleep(LEARNING)

    lab.step("OUTAGE: the kiosk loses its page again")
    host.run("rm /srv/pages/index.html")
    request = await_offer(host)
    is_restored = host.attempt("test -e /srv/pages/index.html").returncode == 0
    lab.insist(not is_restored, "the learned fix ran without approval")
    say(host.name, host.run(f"hale approve {request} --always"))
    await_standing(host, "active")
    host.run("curl --silent --fail 127.0.0.1:8470")


ALL = [learned_fix, coincidence_is_no_fix, learned_fix_of_a_container]
