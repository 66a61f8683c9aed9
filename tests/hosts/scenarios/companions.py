"""Outages that show in 2 services of a host, and must wake a person once."""

import time

# A node has then seen each server's clients, and the connections between the servers.
LEARNING = 75
LOGINS = """
[[telemetry.checks]]
name = "login"
service = "logins"
argv = ["sh", "-c", "redis-cli -p 6390 ping || exit 2"]
"""


def expect_one_page(lab, since, *names):
    lab.outlast_deadline(since)
    hooks = lab.receivers.hooks(since)
    pages = [hook.body["summary"] for hook in hooks if hook.body["urgency"] == "page"]
    lab.expect(len(pages) == 1, f"the pages are {pages}")
    for name in names:
        lab.expect(any(name in str(hook.body) for hook in hooks), f"no message names {name}")


def check_of_a_server_started_by_hand(lab):
    """A server without a manager crashes, and the team's check of it has another name."""
    host = lab.start_server("/case/set-up-sessions", image=lab.parts.image)
    lab.start_node_with_webhook()
    host.run("cat >>/etc/hale/hale.toml; systemctl reload hale", LOGINS)
    time.sleep(LEARNING)

    broken_at = lab.step("OUTAGE: Redis crashes")
    host.run("pkill -KILL redis-server")
    expect_one_page(lab, broken_at, "logins", "redis")


def log_hides_a_stopped_dependency(lab):
    """A service logs an error of its own, although its dependency is what has stopped."""
    host = lab.start_server("/case/set-up-basket", image=lab.parts.image)
    lab.start_node_with_webhook()
    host.run("hale watch basket --url http://127.0.0.1:8480/")
    time.sleep(LEARNING)

    broken_at = lab.step("OUTAGE: Memcached is stopped")
    host.run("systemctl stop memcached")
    expect_one_page(lab, broken_at, "basket", "memcached")


ALL = [check_of_a_server_started_by_hand, log_hides_a_stopped_dependency]
