"""What servers meet every day and what must wake no one. A real outage ends each scenario."""

import json
import re
import time
from collections.abc import Callable
from functools import partial

import visitors
from host import Host, wait_for
from lab import DEADLINE, DETECTION, RUNNER, Lab, recorder
from provider import Provider
from receivers import say
from visitors import Visitor

# How long a node sees the usual traffic, in seconds.
LEARNING_PERIOD = 60
# A harmless condition lasts until a page about it would have arrived.
PHASE = DETECTION + DEADLINE + 5
MAIL_PORTS = {"postfix": [25], "dovecot": [110, 143, 993, 995], "ssh": [22], "vsftpd": [21]}
SITE_PORTS = {"nginx": [80, 443], "unbound": [53], "museum": []}
# The filters of Debian's jails postfix, postfix-sasl, dovecot and sshd, and the logs that they read.
FILTERS = {
    "postfix": "/var/log/mail.log",
    "postfix[mode=auth]": "/var/log/mail.log",
    "dovecot": "/var/log/mail.log",
    "sshd": "/var/log/auth.log",
}
# A hook that reports each connection waits for a server that is gone.
HANG_SSH = "echo 'sshd: ALL: spawn sleep 600' >>/etc/hosts.allow"
REFUSE_FTP = "echo 'vsftpd: ALL' >>/etc/hosts.deny"


def mail_under_spam(lab: Lab) -> None:
    """Spam, password guessing and port scans send no page. A silent sshd and a closed FTP do."""
    host = lab.start_server("/case/set-up-mail")
    customers = [visit(lab, visitors.send_mail, 1), visit(lab, visitors.read_imap, 2)]
    customers.append(visit(lab, visitors.read_pop3, 4))
    ssh, ftp = visit(lab, visitors.use_ssh, 4), visit(lab, visitors.use_ftp, 4)
    customers += [ssh, ftp]
    began = learn(lab, customers, MAIL_PORTS)

    lab.step("spam, password guessing and port scans begin")
    spam = [visitors.try_to_relay, visitors.write_to_unknown_user, visitors.hang_up]
    guesses = [visitors.guess_smtp, visitors.guess_imap, visitors.guess_pop3]
    noise = [visit(lab, one, 0.5) for one in spam + guesses]
    noise.append(visit(lab, visitors.guess_ssh, 2))
    scanner = visit(lab, visitors.scan_ports, 20)
    time.sleep(PHASE)
    night(lab, customers)

    expect_noise(lab, [*noise, scanner])
    for words in ["Relay access denied", "User unknown", "lost connection", "SASL PLAIN auth"]:
        expect_lines(lab, words, "/var/log/mail.log")
    expect_lines(lab, "imap-login: .*auth failed", "/var/log/mail.log")
    expect_lines(lab, "pop3-login: .*auth failed", "/var/log/mail.log")
    expect_lines(lab, "Failed password", "/var/log/auth.log")
    expect_quiet(lab, customers, began)

    scanner.stop()
    since = lab.step("OUTAGE: sshd accepts and never greets, and vsftpd refuses service")
    host.run(f"{HANG_SSH}; {REFUSE_FTP}")
    expect_pages(lab, since, {"ssh": ssh, "vsftpd": ftp})
    record(lab, "mail_under_spam", since, {"ssh": ssh, "vsftpd": ftp})


def site_and_resolver(lab: Lab) -> None:
    """Dead names, scans, a night and a relaunch send no page. SERVFAIL and a broken chain do."""
    host = lab.start_server(f"/case/set-up-site {RUNNER}")
    provider = Provider(RUNNER)
    lab.callback(provider.close)
    browser, office = visit(lab, visitors.browse, 0.7), visit(lab, visitors.resolve_live_name, 0.5)
    customers = [browser, office]
    began = learn(lab, customers, SITE_PORTS)

    lab.step("queries for dead names and port scans begin")
    dead_names = [visitors.resolve_missing_name, visitors.resolve_in_broken_zone]
    noise = [visit(lab, one, 0.2) for one in dead_names]
    scanner = visit(lab, visitors.scan_ports, 20)
    time.sleep(DETECTION)
    night(lab, customers)
    expect_quiet(lab, customers, began)

    lab.step("deploy a release that changes every log line and the front page")
    host.run("install --mode=644 /case/museum/second.py /srv/museum/app.py")
    host.run("systemctl restart museum")
    host.wait_until("curl --silent --fail 127.0.0.1/en/")
    deployed_at = time.time()
    time.sleep(PHASE)

    expect_noise(lab, [*noise, scanner])
    expect_lines(lab, "view.served", "/var/log/syslog")
    expect_lines(lab, '"GET / HTTP/1.1" 302', "/var/log/nginx/access.log")
    expect_quiet(lab, customers, deployed_at)

    scanner.stop()
    since = lab.step("OUTAGE: the resolver's provider fails, and nginx loses its intermediate")
    provider.is_broken = True
    host.run("cp /etc/ssl/site/leaf.pem /etc/ssl/site/chain.pem; systemctl reload nginx")
    expect_pages(lab, since, {"unbound": office, "nginx": browser})
    record(lab, "site_and_resolver", since, {"unbound": office, "nginx": browser})


def probes_and_fail2ban(lab: Lab) -> None:
    """fail2ban's filters match a wrong login, but no probe of a working or a broken server."""
    host = lab.start_server("/case/set-up-mail")
    lab.step("one wrong attempt for each filter")
    visitors.try_to_relay(host)
    for guess in [visitors.guess_smtp, visitors.guess_imap, visitors.guess_ssh]:
        guess(host)
    for name in FILTERS:
        wait_for(f"the filter {name} matches", lambda name=name: matches(host, name), 30)

    # The servers log the end of those connections a little later.
    time.sleep(DETECTION)
    host.run("truncate --size 0 /var/log/mail.log /var/log/auth.log")
    learn(lab, [], MAIL_PORTS)
    expect_quiet(lab, [], 0)
    expect_no_match(lab)
    # No client shows when the outage below begins.
    record(lab, "probes_and_fail2ban")

    lab.step("OUTAGE: Postfix lacks a table, Dovecot its certificate and logins, and sshd hangs")
    host.run("postconf -e smtpd_client_restrictions='check_client_access hash:/etc/postfix/gone'")
    host.run("postconf -e smtpd_delay_reject=no; systemctl reload postfix")
    host.run("echo 'ssl_cert = </etc/hostname' >>/etc/dovecot/local.conf")
    host.run("sed -i 's/passwd-file/missing/' /etc/dovecot/local.conf; systemctl reload dovecot")
    host.run(HANG_SSH)
    before = counters(host)
    time.sleep(PHASE)

    after = counters(host)
    for service in ["postfix", "dovecot", "ssh"]:
        names = [f"asked{port}" for port in MAIL_PORTS[service]]
        is_probed = any(after[name] > before[name] for name in names)
        lab.expect(is_probed, f"no probe reached {service} while it was broken")
    expect_no_match(lab)

    lab.step("customers confirm that the servers are broken")
    for action in [visitors.send_mail, visitors.read_imap, visitors.use_ssh]:
        customer = visit(lab, action, PHASE)
        wait_for(f"{customer.name} ends", lambda customer=customer: customer.results)
        lab.expect(customer.failures(0), f"{customer.name} still works")


def visit(lab: Lab, action: Callable[[Host], object], interval: float) -> Visitor:
    visitor = Visitor(action, lab.hosts[0], interval)
    lab.callback(visitor.stop)
    return visitor


def count_local_traffic(host: Host, ports: list[int]) -> None:
    """Counts the host's own connections to each port, and the packets in which a server responds."""
    rules = []
    for port in ports:
        asked, answered = f"tcp dport {port} tcp flags syn", f"tcp sport {port} tcp flags psh"
        if port == 53:
            asked, answered = "udp dport 53", "udp sport 53"
        for name, rule in [(f"asked{port}", asked), (f"answered{port}", answered)]:
            rules.append(f"add counter inet probes {name}")
            rules.append(f"add rule inet probes input iif lo {rule} counter name {name}")
    table = (
        "add table inet probes\nadd chain inet probes input { type filter hook input priority 0; }"
    )
    host.run("nft --file /dev/stdin", "\n".join([table, *rules, ""]))


def counters(host: Host) -> dict[str, int]:
    listed = json.loads(host.run("nft --json list counters"))["nftables"]
    return {one["counter"]["name"]: one["counter"]["packets"] for one in listed if "counter" in one}


def learn(lab: Lab, customers: list[Visitor], services: dict[str, list[int]]) -> float:
    """Starts the node, which must watch and probe the services. Returns when it started."""
    host = lab.hosts[0]
    for customer in customers:
        try:
            wait_for(f"{customer.name} works", lambda customer=customer: customer.works(0), 40)
        except TimeoutError as error:
            raise RuntimeError(f"{error}: {customer.results[-1:]}") from error

    # Every visitor is outside the host, so only the node connects from within.
    ports = [port for own in services.values() for port in own]
    count_local_traffic(host, ports)
    lab.start_node_with_webhook()
    began = lab.step(f"the node learns for {LEARNING_PERIOD} s")
    time.sleep(LEARNING_PERIOD)

    watched = re.findall(r"^# (\S+): Hale sees .*", host.run("hale discover"), re.MULTILINE)
    for service in services:
        is_watched = any(name.startswith(service) for name in watched)
        lab.expect(is_watched, f"Hale does not watch {service}, only {watched}")
    counted = counters(host)
    say("probes", ", ".join(f"{counted[f'asked{port}']} to port {port}" for port in ports))
    for port in ports:
        lab.expect(counted[f"answered{port}"], f"port {port} has answered no probe")
    return began


def night(lab: Lab, customers: list[Visitor]) -> None:
    lab.step("night: the customers leave")
    for customer in customers:
        customer.stop()
    time.sleep(PHASE)

    lab.step("morning: the customers return")
    for customer in customers:
        customer.start()
    time.sleep(2 * DETECTION)


def expect_noise(lab: Lab, noise: list[Visitor]) -> None:
    for visitor in noise:
        has_worked = any(not error for _, error in visitor.results)
        lab.expect(has_worked, f"{visitor.name} did not take place: {visitor.results[-1:]}")


def expect_lines(lab: Lab, pattern: str, log: str) -> None:
    """Requires a log to show that the scenario did what it says."""
    count = int(lab.hosts[0].attempt(f"grep --count '{pattern}' {log}").stdout or 0)
    lab.expect(count >= 10, f"only {count} lines of {log} match `{pattern}`")


def expect_quiet(lab: Lab, customers: list[Visitor], since: float) -> None:
    """Requires that the customers were served since a time, and that Hale has left all alone."""
    for customer in customers:
        failures = customer.failures(since)
        lab.expect(not failures, f"{customer.name} failed {len(failures)} times: {failures[:2]}")

    hooks = [hook.body for hook in lab.receivers.hooks()]
    pages = [f"{hook['summary']}\n{hook['text']}" for hook in hooks if hook["urgency"] == "page"]
    lab.expect(not pages, "\n".join(["false pages:", *pages]))
    ran = [record["decision"]["playbook_selected"] for record in lab.runs(lab.db)]
    lab.expect(not ran, f"Hale interfered with {ran}")
    pending = [request["playbook"] for request in lab.db.hale("approve")]
    lab.expect(not pending, f"Hale requests approval for {pending}")


def expect_pages(lab: Lab, since: float, customers: dict[str, Visitor]) -> None:
    """Requires a page about each service within the deadline of its customer's first failure."""
    for service, customer in customers.items():
        failures = wait_for(f"{customer.name} fails", lambda c=customer: c.failures(since), 40)
        failed_at = failures[0][0]

        def pages(service: str = service) -> list[float]:
            hooks = [hook for hook in lab.receivers.hooks(since) if hook.body["urgency"] == "page"]
            return [hook.at for hook in hooks if (hook.body["service"] or "").startswith(service)]

        due_at = failed_at + DETECTION + DEADLINE
        while not pages() and time.time() < due_at:
            time.sleep(1)
        lab.expect(
            pages() and pages()[0] <= due_at, f"the outage of {service} did not page in time"
        )
        for at in pages()[:1]:
            say("--", f"{service} paged {at - failed_at:.0f} s after the first failed client")


def record(
    lab: Lab, name: str, fault: float | None = None, broken: dict[str, Visitor] | None = None
) -> None:
    """With HALE_RECORD, saves a recording of each broken service, and one of all the others."""
    if not lab.recording:
        return
    if fault:
        time.sleep(max(0, fault + recorder.WATCH_PERIOD - time.time()))
    lab.recording.stop()

    def is_about(prefixes: tuple[str, ...], item: dict) -> bool:
        return (item["service"] or "").startswith(prefixes)

    for service, customer in (broken or {}).items():
        checks = [(at, not error) for at, error in customer.results]
        lab.recording.save(f"quiet/{name}-{service}", checks, fault, partial(is_about, (service,)))
    others = tuple(broken or {})
    lab.recording.save(f"quiet/{name}", [], None, lambda item: not is_about(others, item))


def matches(host: Host, name: str) -> list[str]:
    """Returns the lines of its log that one of fail2ban's filters matches."""
    report = host.run(f"fail2ban-regex --print-all-matched {FILTERS[name]} '{name}'")
    count = re.search(r"^Lines: \d+ lines, \d+ ignored, (\d+) matched", report, re.MULTILINE)
    if not count:
        raise RuntimeError(f"cannot read the report of fail2ban-regex: {report}")
    return report.partition("Matched line(s):")[2].splitlines()[1 : 1 + int(count[1])]


def expect_no_match(lab: Lab) -> None:
    for name, log in FILTERS.items():
        matched = matches(lab.db, name)
        lines = lab.db.run(f"wc --lines <{log}").strip()
        say("fail2ban", f"{name} matches {len(matched)} of the {lines} lines of {log}")
        lab.expect(not matched, "\n".join([f"the filter {name} matches probes:", *matched[:5]]))


ALL = [mail_under_spam, site_and_resolver, probes_and_fail2ban]
