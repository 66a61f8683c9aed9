"""States that would become outages at the next restart or reboot."""

import json
import time

from host import wait_for
from lab import each
from receivers import say

NGINX = "/etc/nginx/nginx.conf"
POSTGRES = "/etc/postgresql/15/main/postgresql.conf"
BROKEN = "echo 'workers = = 4' >> {0}", "sed -i '$d' {0}"
GONE = "mv {0} /root/aside", "mv /root/aside {0}"
DISABLED = "systemctl disable {0}", "systemctl enable {0}"
UNLISTED = (
    "sed -i.old '\\|{0}|d' /etc/fstab; systemctl daemon-reload",
    "mv /etc/fstab.old /etc/fstab",
)
REPLACED = "cp -a /etc/tls /root/; cd /etc/tls; /case/issue "
PUT_BACK = "cp -a /root/tls /etc/"
# Each risk, with the commands that cause and correct it.
RISKS = {
    f"nginx:config:{NGINX}": BROKEN,
    f"postgresql:config:{POSTGRES}": BROKEN,
    "nginx:missing:/var/log/nginx": GONE,
    "nginx:missing:/etc/tls/site.key": GONE,
    "haproxy:missing:/usr/sbin/haproxy": GONE,
    "shop:missing:/etc/shop/shop.env": GONE,
    "redis:access:/var/lib/redis": ("chown root {0}", "chown redis {0}"),
    "shop:access:/srv/shop": ("chmod 700 {0}", "chmod 755 {0}"),
    "nginx:boot:nginx.service": DISABLED,
    "redis:boot:redis-server.service": DISABLED,
    "nginx:mount:/srv/site": UNLISTED,
    "redis:mount:/var/lib/redis": UNLISTED,
    "nginx:expiry:/etc/tls/site.crt": (REPLACED + "site 89 1", PUT_BACK),
    "haproxy:expiry:/etc/tls/edge.pem": (REPLACED + "edge 355 10", PUT_BACK),
    "nginx:key:/etc/tls/site.crt": (REPLACED + "new 0 90; cp new.crt {0}", PUT_BACK),
    "haproxy:key:/etc/tls/edge.pem": (REPLACED + "new 0 90; cat new.crt edge.key > {0}", PUT_BACK),
    "host:disk:/var/lib/redis": ("fallocate --length 91M {0}/old", "rm {0}/old"),
}


def expect_risks(lab, host, *expected):
    """Asks another node, as a deploy script might."""
    ended = lab.web[1].attempt(f"hale risks --host {host.name} --json")
    found = [risk for risk in json.loads(ended.stdout)["risks"] if not risk["is_silenced"]]
    for risk in found:
        say(host.name, f"{risk['problem']} => {risk['remedy']}")
    ids = tuple(risk["id"] for risk in found)
    lab.expect(ids == expected, f"{host.name} has {ids} instead of {expected}")
    lab.expect(ended.returncode == bool(found), f"the exit code is {ended.returncode}")


def notices(lab, outcome):
    hooks = [hook.body for hook in lab.receivers.hooks()]
    return [hook for hook in hooks if "Risk" in hook["summary"] and hook["outcome"] == outcome]


def risks(lab):
    """Each kind of risk is found and ends. One that lasts gets one notice, and holds a restart."""
    lab.start(set_up="/case/set-up-risks")
    web = lab.web[0]
    expect_risks(lab, web, "host:disk:/srv/site")
    each(lab.web, lambda host: host.run(BROKEN[0].format(NGINX)))
    edited_at = lab.step("a bad edit on both hosts")
    wait_for("the edit has a notice", lambda: NGINX in str(notices(lab, "escalated")), 150)
    lab.expect(time.time() - edited_at >= 60, "the notice came within a minute")
    time.sleep(20)
    say(web.name, web.attempt("hale risks").stdout)
    web.run('curl -fsSH "Authorization: Bearer $HALE_TOKEN" 127.0.0.1:7117/metrics >/tmp/metrics')
    lab.expect('hale_risks{kind="config"} 1' in web.run("cat /tmp/metrics"), "no metric shows it")
    each(lab.web, lambda host: host.run(BROKEN[1].format(NGINX) + "; rm /srv/site/film"))
    wait_for("both have ended", lambda: len(notices(lab, "recovered")) == 2)
    lab.expect(not lab.receivers.pages(), "a risk has paged")
    for name, (cause, correct) in RISKS.items():
        host, subject = lab.db if name.startswith("postgresql") else web, name.split(":")[2]
        host.run(cause.format(subject))
        expect_risks(lab, host, name)
        host.run(correct.format(subject))
        expect_risks(lab, host)
    silence(lab, web)
    hold_restart(lab, web)
    lab.expect(len(notices(lab, "escalated")) == 2, "the disk and the edit need one notice each")
    lab.expect(not lab.runs(lab.db), "Hale started a run")


def silence(lab, host):
    host.run("""systemctl disable haproxy
        echo 'silence_risks = ["haproxy:boot"]' >> /etc/hale/hale.toml; systemctl reload hale""")
    host.wait_until(f"hale risks --host {host.name} | grep '1 more silenced'")


def hold_restart(lab, host):
    lab.step("the shop fails while a file that its start needs is gone")
    host.run("rm /etc/shop/shop.env; touch /var/tmp/shop-fault")
    host.wait_until("hale approve --json | grep 'would not start again'")
