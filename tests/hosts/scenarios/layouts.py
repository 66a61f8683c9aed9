"""`hale deploy` with the layouts and scripts that teams have, on a host whose node has only a webhook."""

import functools
import re
import shlex
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from host import ROOT
from receivers import say

WORKS, REFUSED, UNDONE, NOT_UNDONE = 0, 4, 5, 6
BUILDERS = {"servers": "hosts/image", "field": "field/image", "docker": "field/image-small"}
DOCKER_FILES = ["discovered_host/host.sh", "bridged_docker/docker.sh", "container_engine/runc"]
CHECKOUT = "do release 1; do pull /srv/shop; do web shop /srv/shop 8080"
PULL = "do pull /srv/shop; systemctl restart shop"
LINKED = "do release 1; do switch; do web shop /srv/shop/current 8080"
SWITCH = "do switch; systemctl restart shop"
ALL = []


@functools.cache
def image(kind):
    builder = ROOT / "tests" / BUILDERS[kind]
    return Path(subprocess.check_output([builder], text=True).strip())


def install(names):
    """Installs what these scenarios need, while the machine's network is still there."""
    for scenario in ALL:
        if scenario.__name__ in names:
            image(scenario.kind)


def shell(script):
    """Expands `do FUNCTION` to a call of `files/layouts`."""
    return re.sub(r"(^|; )do ", r"\1/case/layouts ", script)


class Shop:
    """A host with a shop, its customers and a node."""

    def __init__(self, lab, kind, set_up, paths):
        files = [f"remedies/fixtures/{name}" for name in DOCKER_FILES]
        self.lab, self.host = lab, lab.start_server(shell(set_up), image(kind), files)
        self.run(f"do customers {paths}")
        lab.start_node_with_webhook()
        time.sleep(20)

    def run(self, script):
        return self.host.run(shell(script)).strip()

    def get(self, path="/"):
        return self.host.attempt(f"curl --silent --max-time 5 127.0.0.1:8080{path}").stdout.strip()

    def expect(self, command, code, *words):
        """Runs a command, and returns its output with single spaces."""
        self.lab.step(command)
        ended = self.host.attempt(f"{command} 2>&1", timeout=400)
        say(self.host.name, ended.stdout)
        output = " ".join(ended.stdout.split())
        self.lab.expect(ended.returncode == code, f"{command}: exit code {ended.returncode}")
        self.lab.expect(all(word in output for word in words), f"{command}: it lacks {words}")
        return output

    def deploy(self, script, code, serves, *words, options="--service shop", runner=""):
        """Deploys. A result that names another release than the one that serves is never excused."""
        command = f"{runner}hale deploy --watch 10s {options} -- bash -ec "
        output = self.expect(command + shlex.quote(shell(script)), code, *words)
        if serves:
            self.expect_release(serves)
        return output

    def expect_release(self, number):
        served = self.get()
        self.lab.insist(served == f"release {number}", f"it serves `{served}`, not {number}")

    def expect_no_page(self):
        self.lab.outlast_deadline(time.time())
        pages = [hook for hook in self.lab.receivers.hooks() if hook.body["urgency"] == "page"]
        self.lab.expect(not pages, f"pages: {[page.body['summary'] for page in pages]}")


def layout(set_up, kind="servers", paths="/ /cart"):
    """Turns a function that takes a `Shop` into a scenario."""

    def add(play):
        @functools.wraps(play)
        def scenario(lab):
            play(Shop(lab, kind, set_up, paths))

        scenario.kind = kind
        ALL.append(scenario)
        return scenario

    return add


PRICES = "/srv/shop/shared/data/prices.json"
DATA = f"""echo '{{"tea": 4}}' >{PRICES}; chown -R shop /srv/shop/shared"""
ELSEWHERE = f"mkdir /srv/prices; mv {PRICES} /srv/prices; ln -s /srv/prices/prices.json {PRICES}"


@layout(f"{LINKED}; {DATA}; {ELSEWHERE}", paths="/ /price /upload")
def deploy_shared_data(shop):
    """Uploads to `shared/` do not block an undo, and a file that the script has converted behind two links does."""
    shop.run("do release 2 crash")
    output = shop.deploy(f"sleep 5; {SWITCH}", UNDONE, 1, "discounts is missing")
    shop.lab.expect("will not undo" not in output, "the uploads caused a warning")

    convert = f"sed --in-place --follow-symlinks s/4/400/ {PRICES}"
    shop.deploy(f"{convert}; sleep 3; {SWITCH}", NOT_UNDONE, None, "prices.json")
    shop.lab.insist(shop.get("/price") != "400", "the earlier release charges the price in cents")


SSH = """ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519; cp ~/.ssh/{id_ed25519.pub,authorized_keys}
    printf 'HostName 127.0.0.1\\nStrictHostKeyChecking no\\n' >~/.ssh/config; systemctl start ssh"""


@layout(f"{LINKED}; {SSH}")
def deploy_dropped_connection(shop):
    """The manual's CI job loses its SSH connection, and its script goes on with a bad release."""
    shop.host.write("/root/deploy.sh", shell(f"touch /run/begun; sleep 20; {SWITCH}"))
    shop.run("chmod +x /root/deploy.sh; do release 2 cart")
    manual = (ROOT / "docs/deploys.md").read_text()
    job = re.search(r"- (hale deploy .* -- ssh .*)", manual)[1].replace("web-1", shop.host.name)

    cut = "until [ -e /run/begun ]; do sleep 1; done; pkill -KILL --full '^sshd: root'"
    job = f"({cut}) >/dev/null & GITLAB_USER_LOGIN=ana; {job}"
    shop.expect(job, UNDONE, "still at work", "exit code 255")
    time.sleep(20)
    shop.lab.insist(shop.get("/cart") == "release 1", "the release went live after its undo")


@layout(f"{LINKED}; do jobs /srv/shop/current")
def deploy_worker(shop):
    """A worker that runs the same release decides too, although the deploy does not name it."""
    shop.host.wait_until("hale deploy --check --service shop-jobs")
    shop.run("do release 2 jobs")
    shop.deploy(f"{SWITCH} shop-jobs", UNDONE, 1, "shop-jobs", "the mailer is not installed")
    shop.lab.insist(shop.run("cat /run/jobs/release") == "1", "the worker has another release")

    shop.deploy("systemctl stop shop shop-jobs; do switch; false", UNDONE, 1)
    shop.lab.expect(shop.run("cat /run/jobs/release") == "1", "the stopped worker stays down")

    nested = f"hale deploy --service shop-jobs -- bash -ec '{shell(SWITCH)} shop-jobs'"
    shop.deploy(nested, UNDONE, 1, "left to the deploy")
    shop.run("do release 3")
    shop.deploy(SWITCH, WORKS, 3, "shop-jobs runs from the same files, and has not loaded")

    shop.run("do release 4")
    shop.deploy(f"{SWITCH} shop-jobs", WORKS, 4)
    shop.expect_no_page()

    shop.run("systemctl stop shop-jobs")
    shop.expect("hale deploy undo --service shop", WORKS)
    shop.expect_release(3)
    state = shop.run("systemctl show --value --property ActiveState shop-jobs")
    shop.lab.insist(state == "inactive", "the stopped worker was started")


@layout(f"{CHECKOUT}; do pull /srv/jobs; do jobs /srv/jobs")
def deploy_two_services(shop):
    """Two services with checkouts of their own go back together."""
    script = f"do pull /srv/jobs; {PULL} shop-jobs"
    both = "--service shop --service shop-jobs"
    shop.host.wait_until("hale services | grep shop-jobs")
    shop.run("do release 2 jobs")
    shop.deploy(script, UNDONE, 1, "/srv/jobs", options=both)
    shop.lab.insist(shop.run("cat /run/jobs/release") == "1", "the worker has another release")

    shop.run("do release 3")
    shop.deploy(script, WORKS, 3, options=both)
    shop.expect_no_page()


INSTALL = "apt-get -qq install shop >/dev/null 2>&1"


@layout(f"do release 1; do package 1; {INSTALL}; do web shop /usr/lib/shop 8080")
def deploy_package(shop):
    """A package with Python code goes back through apt, and the retry that its pin blocks fails."""
    script = f"{INSTALL}; systemctl restart shop"
    shop.run("do release 2 crash; do package 2")
    shop.deploy(script, UNDONE, 1, "from shop 1 to shop 2")
    shop.lab.insist(not shop.run("dpkg --verify shop"), "the files differ from the package")
    shop.deploy(script, UNDONE, 1, "installed nothing")

    # Without a repository, there is no copy of the version that runs.
    shop.run("do release 3; do package 3; mv /var/src/apt/shop_3_all.deb /root")
    shop.run(": >/etc/apt/sources.list; apt-get -qq update")
    shop.deploy("dpkg --install /root/shop_3_all.deb; systemctl restart shop", WORKS, 3)
    shop.expect("hale deploy --service shop --check", REFUSED, "no way back to shop 3")


@layout(f"{LINKED} 'ExecReload=kill -HUP $MAINPID'")
def deploy_not_loaded(shop):
    """A reload that leaves the server in the old directory is no working release."""
    shop.run("do release 2 crash")
    shop.deploy("do switch; systemctl reload shop", UNDONE, 1, "has not loaded the new release")
    shop.run("systemctl restart shop; do await_port 8080")
    shop.expect_release(1)


PROXY = "'location / { proxy_pass http://127.0.0.1:8081; }'"


@layout(f"do release 1; do pull /srv/shop; do web shop /srv/shop 8081; do site {PROXY}")
def deploy_leaves_files(shop):
    """An undo lists the site of nginx and the cron job that the script has installed."""
    shop.run("do release 2")
    script = f"{PULL}; echo '# report' >/etc/cron.d/shop; do site 'gzp on;' {PROXY}"
    shop.deploy(script, UNDONE, 1, "not undone: /etc/cron.d/shop", "configuration test fails now")


COLORS = """do release 1; do pull /srv/blue; do pull /srv/green; do web shop-blue /srv/blue 8081
    /case/layouts web shop-green /srv/green 8082; systemctl stop shop-green"""


@layout(f"{COLORS}; do site {PROXY}")
def deploy_blue_green(shop):
    """Good releases stop the old color without a page, and the team's command takes a bad one back."""
    options = "--service shop-blue"
    shop.deploy("false", REFUSED, 1, "stands by", options=f"{options} --require-undo")
    shop.run("do release 2")
    shop.deploy("do swap pull", WORKS, 2, "will not undo", "instead of shop-blue", options=options)

    # The command would switch to the wrong color if the script had not switched.
    options = "--service nginx --undo '/case/layouts swap'"
    shop.deploy("false", UNDONE, 2, "changed nothing", options=options)
    shop.run("do release 3")
    shop.deploy("do swap pull", WORKS, 3, options=options)
    shop.run("do release 4 cart")
    shop.deploy("do swap pull", UNDONE, 3, "requests fail", options=options)
    shop.expect_no_page()
    shop.deploy("do swap pull; false", NOT_UNDONE, 4, options="--service nginx --undo true")


@layout("do project 'network_mode: host'", "docker")
def deploy_renamed_container(shop):
    """A service stays itself when its container gets another name, and its image can go back."""
    script = """old=$(/case/layouts compose ps --quiet web)
        /case/layouts compose up --detach --no-recreate --scale web=2; sleep 4
        docker stop $old; docker rm $old"""
    options = "--service shop-web-1"
    shop.deploy(f"do image 2; {script}", WORKS, 2, options=options)
    shop.deploy(f"do image 3 exits; {script}", UNDONE, 2, "needs a license", options=options)
    shop.expect_no_page()


@layout("do project 'ports: [127.0.0.1:8080:8080]'", "docker")
def deploy_deleted_containers(shop):
    """A project returns after `down` and a failed pull, and an image after `system prune --all`."""
    options = "--service shop-web-1"
    shop.deploy("do compose down; false", UNDONE, 1, "container shop-cache-1", options=options)
    shop.lab.expect(len(shop.run("docker ps --quiet").split()) == 2, "a container does not run")

    script = "do image 2 exits; do compose up --detach; docker system prune --all --force"
    shop.deploy(script, UNDONE, 1, "recreated the image", options=options)
    shop.deploy(
        "do image 3; do compose up --detach", WORKS, 3, "from localhost/shop", options=options
    )
    shop.expect_no_page()


PM2 = """do release 1; do pull /srv/shop; useradd --create-home ana; chown -R ana: /srv/shop
    runuser --user ana -- sh -c 'cd /srv/shop; pm2 start server.js --name shop; pm2 save; pm2 kill'
    pm2 startup systemd -u ana --hp /home/ana; systemctl start pm2-ana; do await_port 8080"""


@layout(PM2, "field")
def deploy_pm2(shop):
    """Two bad releases under an account's own pm2 both go back."""
    script = "cd /; do pull /srv/shop; pm2 reload shop --silent"
    for number in [2, 3]:
        shop.run(f"do release {number} crash")
        as_ana = f"runuser --user ana -- bash -ec {shlex.quote(shell(script))}"
        shop.deploy(as_ana, UNDONE, 1, "Cannot find module")


COMMIT = "echo SENTRY_RELEASE=$(git -C /var/src/shop rev-parse HEAD) >/etc/shop.env"


@layout(
    f"do release 1; {COMMIT}; do switch; do web shop /srv/shop/current 8080 EnvironmentFile=/etc/shop.env"
)
def deploy_commit_variable(shop):
    """A variable with the commit goes back, and a token that looks the same does not."""
    first = shop.run("cat /etc/shop.env; do release 2 crash")
    shop.deploy(f"{COMMIT}; {SWITCH}", UNDONE, 1)
    shop.lab.expect(shop.run("cat /etc/shop.env") == first, "the variable has stayed")

    token = COMMIT.replace("SENTRY_RELEASE", "PARTNER_TOKEN")
    shop.deploy(f"{token}; {SWITCH}", NOT_UNDONE, None, "credential")


PHP = """do release 1; do switch; systemctl enable --now php8.2-fpm; do site 'root /srv/shop/current/public;' \
    'location / { try_files $uri /index.php; }' \
    'location ~ \\.php$ { include fastcgi.conf; fastcgi_pass unix:/run/php/php8.2-fpm.sock; }'"""


@layout(PHP, "field")
def deploy_php_fpm(shop):
    """A PHP release goes back under the name of nginx, also in the cache of PHP-FPM."""
    shop.run("do release 2 crash")
    shop.deploy("do switch; systemctl reload php8.2-fpm", UNDONE, 1, options="--service nginx")
    shop.expect_no_page()


@layout(LINKED)
def deploy_pruned_release(shop):
    """The script deletes the release that worked, and Hale creates it again."""
    prune = "ls -d /srv/shop/releases/* | head -n -1 | xargs rm -r"
    for number in [2, 3]:
        shop.run(f"do release {number} crash")
        shop.deploy(f"{SWITCH}; {prune}", UNDONE, 1)
    shop.run("do release 4")
    shop.deploy(f"{SWITCH}; {prune}", WORKS, 4)
    shop.expect("hale deploy undo --service shop", WORKS, "succeeded")
    shop.expect_release(1)


@layout(f"{LINKED}; {DATA}", paths="/ /upload")
def deploy_return(shop):
    """A release that works goes back on request, unless it is irreversible or its data has moved on."""
    undo = "hale deploy undo --service shop"
    shop.expect(undo, REFUSED, "no snapshot of an earlier release")
    shop.run("do release 2")
    shop.deploy(SWITCH, WORKS, 2)
    shop.expect(undo, WORKS, "succeeded")
    shop.expect_release(1)

    shop.run("do release 3")
    shop.deploy(f"sed -i s/4/400/ {PRICES}; {SWITCH}", WORKS, 3)
    shop.expect(undo, NOT_UNDONE, "prices.json")
    shop.expect_release(3)

    shop.run("do release 4")
    shop.deploy(SWITCH, WORKS, 4, options="--service shop --no-undo")
    shop.expect(undo, REFUSED, "irreversible")
    shop.expect_no_page()


@layout(CHECKOUT)
def deploy_teams_check(shop):
    """With the team's check, a front page may go away, and a hang is undone within a few starts."""
    shop.run("hale watch shop --url http://127.0.0.1:8080/cart --config /etc/hale/hale.toml")
    shop.run("sleep 20; do release 2 moved")
    shop.deploy(PULL, WORKS, 2)
    shop.run("do release 3 hang")
    shop.deploy(PULL, UNDONE, 2, "has not started within 45 s")


ACCOUNT = """useradd --create-home ci; chown -R ci: /srv/shop
    echo 'ci ALL=(root) NOPASSWD: /usr/bin/systemctl restart shop' >/etc/sudoers.d/ci"""
WIKI = (
    "do pull /srv/wiki; do web wiki /srv/wiki 8090 'ExecStartPre=sh -c \"sleep $(cat /run/delay)\"'"
)


@layout(f"{CHECKOUT}; {ACCOUNT}; echo 0 >/run/delay; {WIKI}")
def deploy_account(shop):
    """An account deploys with only a token, while the undo of another service takes its time."""
    token = shop.host.hale("user add ci --role deployer --service shop")["token"]
    runner = f"runuser --user ci -- env --chdir=/ HALE_TOKEN={token} "
    shop.expect(f"{runner}hale whoami", WORKS, "deployer")

    # The new owner came after the service's start, so Hale cannot tell which version runs.
    shop.expect(f"{runner}hale deploy --service shop --check", REFUSED, "restart shop once")
    shop.run("systemctl restart shop")
    shop.host.wait_until("hale deploy --check --service shop")

    shop.run("do release 2; echo 60 >/run/delay")
    with ThreadPoolExecutor(1) as pool:
        failed = "do pull /srv/wiki; false"
        undo = pool.submit(shop.deploy, failed, UNDONE, None, options="--service wiki")
        shop.host.wait_until("hale leases | grep wiki")
        script = "do pull /srv/shop; sudo systemctl restart shop"
        shop.deploy(script, WORKS, 2, runner=runner)
        shop.lab.expect(not undo.done(), "the deploy has waited for the undo")
        undo.result()
    shop.expect(f"{runner}hale deploy undo --service shop", WORKS)
    shop.expect_release(1)
