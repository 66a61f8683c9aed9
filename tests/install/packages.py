"""The .deb and the .rpm, from installation to removal."""

import re

from host import REPOSITORY, Host, World, eventually, require

INSTALL_DEB = "apt-get install --yes -o Dpkg::Options::=--force-confold /case/hale_*.deb"
# The hosts' libraries are not in the RPM database.
RPM = "rpm --nodeps"


def start(host: Host) -> None:
    host.sh("systemctl enable --now hale")
    host.wait_until_ready()


def require_nothing_left(host: Host) -> None:
    left = host.sh("find /etc /usr /var/lib -iname '*hale*' -not -path /usr/local/bin/hale")
    require(not left, f"files are left:\n{left}")
    host.sh("[ -z $(pgrep -x hale) ] && [ -z $(systemctl list-units --all --plain -q 'hale*') ]")


def test_deb(world: World) -> None:
    first, second = Host(world), Host(world)
    for host in (first, second):
        hint = host.sh(INSTALL_DEB)
        require("hale init --admin NAME && systemctl enable --now hale" in hint, hint)
        host.sh("[ ! -e /var/lib/hale ] && [ $(stat -c %a /etc/hale/hale.env) = 600 ]")
        host.sh("[ $(stat -c %a /etc/hale/conf.d) = 755 ]")
    depends = first.sh("dpkg-query -W -f '${Depends}' hale")
    require("libc6 (>= 2." in depends and "ca-certificates" in depends, depends)
    check_sample_webhook(first)
    check_reload(first)

    # The node has run alone, so `hale init` finds its data.
    admin = first.json(f"hale init --admin ana --bind {first.address}:7118 --json")["admin"]
    first.sh("systemctl restart hale")
    first.wait_until_ready()
    token = first.json(f"HALE_TOKEN={admin['token']} hale token create --json")["token"]
    second.write("/etc/hale/join.token", token)
    manual = (REPOSITORY / "docs/clusters.md").read_text()
    path, block = re.findall(r"```toml\n# (\S+)\n(.*?)```", manual, re.DOTALL)[0]
    second.write(path, block.replace("10.0.0.1", first.address))
    start(second)
    first.wait(f"HALE_TOKEN={admin['token']} hale members | grep {second.name}")
    require(token not in second.sh("ps -eww -o args"), "the token is in the process list")

    second.sh("apt-get remove --yes hale; [ -z $(pgrep -x hale) ]; [ -f /var/lib/hale/node.key ]")
    second.sh(f"rm {path}")
    for host in (second, first):
        host.sh("apt-get purge --yes hale")
        require_nothing_left(host)


def test_join(world: World) -> None:
    """The printed commands form a cluster of units."""
    first, second = Host(world), Host(world)
    for host in (first, second):
        host.sh(INSTALL_DEB)
    created = first.sh(f"hale init --admin ana --bind {first.address}:7118")
    admin = re.findall(r"token +(\S+)", created)[0]
    first.sh(re.findall(r"Start the node: +(systemctl .*)", created)[0])
    first.wait_until_ready()
    add_host = re.findall(r"Add a host: +(.*)", created)[0].replace("=TOKEN", f"={admin}")
    join = re.findall(r"hale join .*", first.sh(add_host))[0]

    # A node that has run alone is told how to make way.
    start(second)
    refusal = " ".join(second.sh(f"if {join} 2>&1; then exit 1; fi").split())
    second.sh(re.findall(r"`(systemctl stop [^`]*)`", refusal)[0])

    require("Joined a cluster of 2 hosts" in second.sh(join), "the host has not joined")
    require("already belongs" in second.sh(join), "the command cannot be repeated")
    second.sh("systemctl is-enabled hale; systemctl is-active hale")
    second.wait(f"hale members | grep {first.name}")
    require("can page no one" in second.sh("hale doctor || true"), "no warning of notifiers")


def check_reload(host: Host) -> None:
    """A reload fails over a variable that only a restart gives the node."""
    host.sh("systemctl reload hale")
    host.sh("echo HALE_WEBHOOK_SECRET=made-up >> /etc/hale/hale.env")
    section = '[notify.webhook.tickets]\nurl = "http://127.0.0.1:9/"\n'
    host.write("/etc/hale/conf.d/new.toml", section + 'secret = { env = "HALE_WEBHOOK_SECRET" }\n')
    host.sh("if systemctl reload hale; then exit 1; fi; systemctl is-active hale")
    host.sh("systemctl restart hale; systemctl reload hale; rm /etc/hale/conf.d/new.toml")


def check_sample_webhook(host: Host) -> None:
    """The unit fails once without the sample's variable, and starts with it."""
    host.sh(r"sed -i -E 's/^#! (\[notify\]|webhook_url_env)/\1/' /etc/hale/hale.toml")
    host.sh("systemctl enable hale; if systemctl start hale; then exit 1; fi")
    host.wait("systemctl is-failed hale")
    host.sh("[ $(systemctl show --value -p NRestarts hale) = 0 ]")
    host.wait("journalctl -u hale | grep 'HALE_WEBHOOK_URL, which is not set'")
    host.sh("echo HALE_WEBHOOK_URL=http://127.0.0.1:9/hook >> /etc/hale/hale.env")
    start(host)


def require_restart(host: Host, upgrade: str) -> None:
    before = host.main_pid("hale")
    host.sh(upgrade)
    host.wait_until_ready()
    require(host.main_pid("hale") != before, "the node was not restarted")
    host.sh(f"cmp /proc/{host.main_pid('hale')}/exe /case/hale-*-linux-*")


def test_upgrade(world: World) -> None:
    host = Host(world)
    host.sh("dpkg --install /case/old/hale_0.5.0_*.deb; echo '# mine' >> /etc/hale/hale.toml")
    start(host)
    host.sh("hale budget set before-upgrade --per-hour 7; hale freeze --reason before-upgrade")
    host.sh("hale audit export /root/before.jsonl")
    require_restart(host, INSTALL_DEB)
    host.sh("grep '# mine' /etc/hale/hale.toml; hale budget ls | grep before-upgrade")
    host.sh("hale audit verify; hale audit export /root/after.jsonl; systemctl is-enabled hale")
    before, after = (host.sh(f"cat /root/{name}.jsonl") for name in ("before", "after"))
    entries = [line for line in before.splitlines() if "before-upgrade" in line]
    require(entries and all(line in after for line in entries), f"{before}\n{after}")

    host.sh(f"systemctl stop hale; {INSTALL_DEB} --reinstall; [ -z $(pgrep -x hale) ]")
    host.sh("apt-get purge --yes hale")
    require_nothing_left(host)


def test_rpm(world: World) -> None:
    host = Host(world)
    needs = host.sh("rpm --query --requires --package /case/hale-*.rpm")
    require("libc.so.6(GLIBC_" in needs and "ca-certificates" in needs, needs)
    hint = host.sh(f"{RPM} --install /case/hale-*.rpm")
    require("hale init --admin NAME && systemctl enable --now hale" in hint, hint)
    host.sh(f"hale init --bind {host.address}:7118")
    check_sample_webhook(host)
    host.sh("hale token create")
    # A reinstallation runs %post as an upgrade does.
    require_restart(host, f"{RPM} --upgrade --replacepkgs /case/hale-*.rpm")
    host.sh("grep '^HALE_WEBHOOK_URL' /etc/hale/hale.env; systemctl is-enabled hale")
    host.sh(f"{RPM} --erase hale; [ -f /var/lib/hale/node.key ]")
    host.sh("rm -r /var/lib/hale /etc/hale/*.rpmsave; rmdir /etc/hale")
    eventually(lambda: require_nothing_left(host))
