"""Deploys under `hale deploy`."""

import functools
import json
import os
import re
import shlex
import shutil
import subprocess
import tempfile
import time
from pathlib import Path

from host import ROOT, wait_for
from lab import each
from receivers import say
from traffic import status

WORKS, REFUSED, UNDONE, NOT_UNDONE, EXPIRED = 0, 4, 5, 6, 7
HEAD = "git -C /srv/shop/app rev-parse HEAD"
PULL = "/case/shop pull; systemctl restart shop"
ALONE = "/case/shop postgres; sed s/db-1/127.0.0.1/ /case/set-up-django | bash"
URLS = "/srv/source/shop/urls.py"
SITE = "/etc/nginx/sites-available/default"


@functools.cache
def docker_image():
    builder = ROOT / "tests/gallery/image-servers"
    return Path(subprocess.check_output([builder], text=True).strip())


def install(names):
    """Installs what these scenarios need, while the machine's network is still there."""
    if "deploy_compose" in names:
        docker_image()
    if "deploy_ansible" in names and not shutil.which("ansible-playbook"):
        subprocess.check_call(["apt-get", "install", "--yes", "ansible-core"])


def expect_exit(lab, host, command, code, *words):
    lab.step(command)
    ended = host.attempt(f"{command} 2>&1", timeout=600)
    say(host.name, ended.stdout)
    output = " ".join(ended.stdout.split())
    lab.expect(ended.returncode == code, f"{command}: exit code {ended.returncode}, not {code}")
    lab.expect(all(word in output for word in words), f"{command}: the output lacks {words}")


def command(script, options="--service shop"):
    return f"hale deploy --watch 20s {options} -- bash -ec {shlex.quote(script)}"


def edit(host, before, line):
    """Makes the next release differ from the first by one line."""
    first = "$(git rev-list --max-parents=0 HEAD)"
    host.run(f"cd /srv/source; git checkout {first} -- shop; date +%N >>shop/__init__.txt")
    host.run(f"sed -i '/{before}/i\\{line}' {URLS}")


def expect_version(lab, host, commit):
    lab.expect(host.run(HEAD) == commit, f"{host.name} has another commit")
    changed = host.run("git -C /srv/shop/app status --porcelain")
    lab.insist(not changed.strip(), f"{host.name} has a mixed version: {changed}")
    lab.expect(status(host) == 200, f"{host.name} does not serve")


def expect_no_page(lab):
    lab.outlast_deadline(time.time() - 40)
    pages = [hook for hook in lab.receivers.hooks() if hook.body["urgency"] == "page"]
    lab.expect(not pages and not lab.receivers.pages(), "a page was sent")


def latest(host):
    return host.hale("changes --service shop").get("deploys", [{}])[0]


def play(lab, token):
    """Runs the manual's play, and returns whether it has succeeded."""
    text = re.search(r"```yaml\n(- hosts.*?)```", (ROOT / "docs/deploys.md").read_text(), re.DOTALL)
    hosts = {host.name: {"ansible_host": str(host.leader)} for host in lab.web}
    variables = {"repository": "/srv/source", "version": "master", "hale_token": token}
    with tempfile.TemporaryDirectory() as scratch:
        inventory = {"web": {"hosts": hosts, "vars": variables}}
        Path(scratch, "hosts.json").write_text(json.dumps(inventory))
        Path(scratch, "play.yml").write_text(text[1])
        ended = subprocess.run(
            ["ansible-playbook", "--inventory", "hosts.json", "play.yml"],
            cwd=scratch,
            env={
                "PATH": os.environ["PATH"],
                "HOME": scratch,
                "LC_ALL": "C.UTF-8",
                "ANSIBLE_SSH_EXECUTABLE": str(ROOT / "tests/ansible/enter"),
                "ANSIBLE_PIPELINING": "true",
                "ANSIBLE_PYTHON_INTERPRETER": "/usr/bin/python3",
            },
            input="",
            capture_output=True,
            text=True,
            check=False,
        )
    say("ansible", ended.stdout + ended.stderr)
    return ended.returncode == 0


def deploy_ansible(lab):
    """A bad release stops at the first of 3 hosts without a page, and a slow start is left alone."""
    with_pip = """/case/set-up-django; cd /srv/shop/venv
        printf '#!/bin/sh\\nexec %s/bin/python %s/pip "$@"\\n' $PWD /usr/share/python-wheels/pip-*.whl >bin/pip
        chmod +x bin/pip; python3 -m zipfile --extract /usr/share/python-wheels/setuptools-*.whl \\
            /usr/lib/python3/dist-packages
        /case/shop rates 2.0 'def levy(): return 1'; /case/shop rates 1.0 'def tax(): return 1'
        mkdir /srv/wheels; cp --no-clobber /tmp/tmp.*/*.whl /srv/wheels || true
        printf '[global]\\nno-index=1\\nfind-links=/srv/wheels\\n' >/etc/pip.conf
        systemctl restart shop"""
    lab.start(web_hosts=3, set_up=with_pip)
    token = lab.db.hale("user add pipeline --role deployer --service shop")["token"]
    commits = each(lab.web, lambda host: host.run(HEAD))
    starts = each(lab.web, lambda host: host.starts("shop"))

    lab.step("OUTAGE: a release requires a version of a dependency that breaks every request")
    require = "echo rates=={} >/srv/source/requirements.txt; /case/shop commit"
    each(lab.web, lambda host: host.run(require.format("2.0")))
    lab.expect(not play(lab, token), "the play has succeeded")
    for host, commit in zip(lab.web, commits, strict=True):
        expect_version(lab, host, commit)
    lab.expect([h.starts("shop") for h in lab.web[1:]] == starts[1:], "the rollout went on")
    lab.expect("rates" in (latest(lab.db)["error"] or ""), "the error does not name the cause")

    lab.step("a good release takes 25 s to load")
    each(lab.web, lambda host: edit(host, "^def price", "import time; time.sleep(25)"))
    each(lab.web, lambda host: host.run(require.format("1.0")))
    lab.expect(play(lab, token), "the play has failed")
    for host in lab.web:
        expect_version(lab, host, host.run("git -C /srv/source rev-parse HEAD"))

    remote = f"HALE_TOKEN={token} hale deploy {{}} --service shop --host web-2"
    expect_exit(lab, lab.db, remote.format("begin --by ana"), WORKS)
    expect_exit(lab, lab.web[1], command("true"), REFUSED, "ana (pipeline)")
    expect_exit(lab, lab.web[0], remote.format("end --failed"), UNDONE, "changed nothing")
    expect_exit(lab, lab.db, "hale stats", WORKS, "40 % of deploys failed (2 of 5)")
    expect_no_page(lab)


def deploy_worse(lab):
    """Releases that are only worse are undone, as are failed scripts and an edit with a typo."""
    lab.start_alone(ALONE)
    host = lab.db
    first, site = host.run(HEAD), host.run(f"cat {SITE}")

    settings = "gzip on; client_max_body_size 9m; keepalive_timout 5;"
    script = f"sed -i 's/location/{settings} &/' {SITE}; systemctl reload nginx || true"
    expect_exit(lab, host, command(script, "--service nginx"), UNDONE, "keepalive_timout")
    lab.expect(host.run(f"cat {SITE}") == site, "the edit has stayed")

    fails = 'assert "hale" in request.headers.get("User-Agent", "") or __import__("time").time() % 3 > 1'
    for line, words in [(fails, "requests fail"), ("import time; time.sleep(0.8)", "takes")]:
        edit(host, "with connection", f"    {line}")
        expect_exit(lab, host, command(PULL), UNDONE, words)
        expect_version(lab, host, first)

    copies = "cd /srv/shop/app/shop; echo 1/0 >>urls.py; sleep 8; echo '#' >>wsgi.py; false"
    for script in ["systemctl stop shop; exit 3", copies]:
        expect_exit(lab, host, command(script), UNDONE, "exit code")
        expect_version(lab, host, first)
    expect_no_page(lab)


def deploy_irreversible(lab):
    """A release stays, and pages, if it is marked as irreversible or has migrated the data."""
    lab.start_alone(ALONE)
    host = lab.db
    migrate = "/case/shop in_cents; /case/shop pull; /case/shop manage migrate --skip-checks"
    for script, option, words in [
        (PULL, "--no-undo", "irreversible"),
        (f"{migrate}; systemctl restart shop", "", "0002_cents"),
    ]:
        edit(host, "^def price", "import discounts")
        expect_exit(lab, host, command(script, f"--service shop {option}"), NOT_UNDONE, words)
        page = lab.expect_page(time.time() - 5, "shop")
        wait_for("a request", lambda: host.hale("approve"))
        lab.expect(status(host) == 500, "the earlier release has returned")

        edit(host, "^def price", "pass")
        expect_exit(lab, host, command(PULL), REFUSED, "--force")
        expect_exit(lab, host, command(PULL, "--service shop --force"), WORKS)
        lab.wait_until_resolved(page)


def deploy_killed(lab):
    """The node or the command line is killed at each stage."""
    lab.start_alone(ALONE)
    host = lab.db
    first = host.run(HEAD)

    def start(script, module="discounts"):
        edit(host, "^def price", f"import {module}")
        host.run(f"setsid {command(script)} >/root/deploy.log 2>&1 </dev/null &")

    def reach(*states):
        return wait_for(states, lambda: (it := latest(host)).get("state") in states and it)

    kill_command_line = "pkill -KILL --full '^hale deploy'"
    for stages in [["running", "watching", "undoing"], ["watching", "restored"]]:
        lab.step(f"OUTAGE: a bad release, with the node killed when it is {stages}")
        start(f"sleep 4; {PULL}")
        for stage in stages:
            if stage == "restored":
                host.run(f"{kill_command_line}; until [ $({HEAD}) = {first.strip()} ]; do :; done")
            else:
                reach(stage)
            host.crash("hale")
            host.wait_until("hale changes")
        result = reach("works", "undone", "not_undone", "expired")
        lab.expect(result["state"] == "undone", f"the result is {result}")
        expect_version(lab, host, first)
        say(host.name, host.run("sleep 2; cat /root/deploy.log"))
    lab.expect(not lab.receivers.pages(), "a page was sent")

    lab.step("OUTAGE: a bad release, whose command line is killed while its script runs")
    start(f"{kill_command_line}; {PULL}", "coupons")
    reach("expired")
    lab.expect_page(time.time() - 5, "shop")
    wait_for("a request", lambda: host.hale("approve"))
    lab.expect(host.run(HEAD) != first, "the expired deploy was undone")
    titles = [hook.body["summary"] for hook in lab.receivers.hooks()]
    lab.expect(any("expired" in title for title in titles), f"sent: {titles}")
    expect_exit(lab, host, "hale deploy end --service shop", EXPIRED)


def deploy_neighbours(lab):
    """A release that breaks a dependent is undone, also in the worker that runs the same code."""
    lab.start_alone(f"{ALONE}; /case/add-neighbours")
    host = lab.db
    first = host.run(HEAD)
    edit(host, "with connection", '    return HttpResponse("EUR 13")')
    script = f"{PULL} backoffice"
    expect_exit(lab, host, command(script), UNDONE, "till")
    expect_version(lab, host, first)
    answers = host.run("curl --silent 127.0.0.1:8081 127.0.0.1:8082").strip()
    lab.expect(answers == "1326", f"the neighbours answer {answers}")
    expect_no_page(lab)


def deploy_hung_workers(lab):
    """A release whose workers hang while they load is undone after its start timeout."""
    lab.start_alone(f"{ALONE}; /case/add-neighbours")
    host = lab.db
    first = host.run(HEAD)
    edit(host, "^def price", "import time; time.sleep(3000)")
    hangs = command(PULL, "--service shop --start-timeout 20s")
    expect_exit(lab, host, hangs, UNDONE, "has not started")
    expect_version(lab, host, first)
    expect_no_page(lab)


def deploy_compose(lab):
    """A Compose service returns to its image, and one that takes 100 s to start is left alone."""
    names = ["discovered_host/host.sh", "bridged_docker/docker.sh", "container_engine/runc"]
    names += ["composed_prices/prepare", "composed_prices/check"]
    files = [f"remedies/fixtures/{name}" for name in names]
    path = "PATH=/usr/local/sbin:$PATH"
    host = lab.start_server(f"{path} /case/prepare", docker_image(), files)
    lab.start_node_with_webhook()
    host.wait_until("hale map | grep prices-web-1")
    time.sleep(30)

    for start, code in [("httpd -f -h /public", UNDONE), ("sleep 100; httpd -f -h /www", WORKS)]:
        script = (
            f". /case/docker.sh; build_image prices '{start}'; cd /srv/prices; docker-compose up -d"
        )
        expect_exit(lab, host, command(script, "--service prices-web-1"), code)
        host.run("curl --silent --fail 127.0.0.1:8080")
    expect_no_page(lab)


ALL = [
    deploy_ansible,
    deploy_worse,
    deploy_irreversible,
    deploy_killed,
    deploy_neighbours,
    deploy_hung_workers,
    deploy_compose,
]
