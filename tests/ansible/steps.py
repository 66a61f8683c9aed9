"""The life of one cluster, in steps that build on each other. `run` prepares the arguments."""

import json
import re
import sys
import time
import tomllib
import traceback
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from fleet import Fleet
from host import GATEWAY, FailureError, World, create_bridge, eventually, require

# Each value would change its type or the file's structure if it were not quoted correctly.
TAGS = {
    "quotes": "a \"b\" 'c' \\n \\",
    "table": '" }\n[decision]\nmode = "auto"',
    "dotted.key": "größe 🙂",
    "flag": "true",
    "number": "007",
    "list": "[1, 2]",
}
GROUP_VARIABLES = """
hale_config:
  decision: {mode: observe}
  telemetry:
    kernel: false
    directories: [{path: /srv}, {path: /opt}]
  node:
    log_level: "{{ log_level }}"
    log_format: "{{ log_format }}"
    listen: "{{ listen }}"
    tags:
      template: !unsafe "{{ not a template }}"
      date: 2024-02-29
""" + "".join(
    f"      {key}: {json.dumps(text, ensure_ascii=False)}\n" for key, text in TAGS.items()
)
SECRET = "s3cret-value \"a\" 'b' $HOME `id` \\n %h #\nsecond line\\"
USERS: list[dict[str, Any]] = [
    {"name": "prometheus", "role": "metrics"},
    {"name": "bo", "role": "operator", "ttl": "90d", "tags": {"team": "$HOME's a b"}},
]


def require_one_cluster(fleet: Fleet) -> None:
    hosts = fleet.hosts.values()
    ids = {host.sh("cat /var/lib/hale/cluster.id") for host in hosts}
    require(len(ids) == 1, f"the hosts have the cluster IDs {ids}")

    def is_healthy() -> None:
        for host in hosts:
            host.sh("curl -fsS http://127.0.0.1:7117/readyz; systemctl is-enabled hale")
        # The command fails if a member is down.
        members = fleet.hale("members")
        require(sorted(member["host"] for member in members) == sorted(fleet.hosts), members)
        require(sum(member["seat"] in ("leader", "voter") for member in members) == 3, members)

    eventually(is_healthy)


def require_no_join_token(fleet: Fleet) -> None:
    tokens = fleet.hale("token ls")
    require(all(token["state"] != "valid" for token in tokens), tokens)
    for host in fleet.hosts.values():
        host.sh("[ ! -e /run/hale-join.token ]")


def require_blank(fleet: Fleet, name: str) -> None:
    fleet.hosts[name].sh("for f in /usr/bin /etc /var/lib; do [ ! -e $f/hale ]; done")


def check_mode_changes_no_blank_host(fleet: Fleet) -> None:
    builds = fleet.world.case
    fleet.add()
    fleet.add()
    fleet.add(hale_package="", hale_binary="{{ build }}/hale")
    fleet.variables = {
        "build": str(builds / "first"),
        "hale_package": "{{ build }}/hale.deb",
        "hale_users": USERS,
        "log_level": "info",
        "log_format": "text",
        "listen": "127.0.0.1:7117",
    }
    (fleet.directory / "group_vars/hale.yml").write_text(
        f"{GROUP_VARIABLES}      vault: {fleet.encrypt('opened')}\n"
        f"hale_environment:\n  HALE_TEST_SECRET: {fleet.encrypt(SECRET)}\n"
    )
    require(fleet.apply("--check").changed == set(fleet.hosts), "a host is reported as unchanged")
    for name in fleet.hosts:
        require_blank(fleet, name)
    require(not fleet.tokens.exists(), "the directory for tokens was created")


def three_hosts_form_one_cluster(fleet: Fleet) -> None:
    fleet.apply()
    require_one_cluster(fleet)
    require_no_join_token(fleet)
    for user in USERS:
        identity = fleet.hale("whoami", user["name"])
        require(identity["role"] == user["role"], identity)
    scope = fleet.hale("whoami", "bo")["scope"]
    require(scope["tags"] == USERS[1]["tags"], scope)
    modes = {path.stat().st_mode & 0o777 for path in fleet.tokens.iterdir()}
    require(modes == {0o600}, f"the tokens have the modes {modes}")


def text_stays_text(fleet: Fleet) -> None:
    for host in fleet.hosts.values():
        config = tomllib.loads(host.sh("cat /etc/hale/hale.toml"))
        expected = TAGS | {
            "template": "{{ not a template }}",
            "date": "2024-02-29",
            "vault": "opened",
        }
        require(config["node"]["tags"] == expected, config)
        require(config["telemetry"]["directories"] == [{"path": "/srv"}, {"path": "/opt"}], config)
        variables = host.sh(f"cat /proc/{host.main_pid('hale')}/environ").split("\0")
        require(f"HALE_TEST_SECRET={SECRET}" in variables, variables)


def a_second_run_changes_nothing(fleet: Fleet) -> None:
    before = fleet.invocations()
    for options in ([], ["--check"], ["--limit=host-3"]):
        changed = fleet.apply(*options).changed
        require(not changed, f"a run with {options} changed {changed}")
    require(fleet.invocations() == before, "a node was restarted")


def bad_input_is_explained(fleet: Fleet) -> None:
    def refused(reason: str, **variables: object) -> None:
        fleet.refused(reason, "--limit=host-1", f"--extra-vars={json.dumps(variables)}")

    refused("set exactly one of", hale_package="")
    refused("cannot read /none.deb", hale_package="/none.deb")
    refused("must not set", hale_config={"cluster": {"seeds": []}})
    refused("value of role must be one of", hale_users=[{"name": "cy", "role": "boss"}])
    # The task that runs hale hides its output.
    refused("soon", hale_users=[{"name": "cy", "role": "viewer", "ttl": "soon"}])


def an_invalid_configuration_is_not_installed(fleet: Fleet) -> None:
    before = fleet.invocations()
    fleet.refused("invalid socket address", "--extra-vars=listen=nowhere")
    require(fleet.invocations() == before, "a node was restarted")
    for host in fleet.hosts.values():
        host.sh("hale config check")


def a_failed_restart_stops_the_rollout(fleet: Fleet) -> None:
    before = fleet.invocations()
    # The file is valid, but no host has this address.
    options = (f"--extra-vars=listen={GATEWAY}:7117", "--extra-vars=hale_ready_timeout=2")
    for _ in range(2):
        fleet.refused("not updated, because", *options)
        touched = {name for name, _ in fleet.invocations().items() - before.items()}
        require(len(touched) == 1, f"the rollout reached {touched}")
    require(fleet.apply().changed == touched, f"the correction did not change just {touched}")
    require_one_cluster(fleet)


def a_setting_that_a_reload_applies_restarts_no_host(fleet: Fleet) -> None:
    before = fleet.invocations()
    fleet.variables["log_level"] = "warn"
    fleet.apply()
    require(fleet.invocations() == before, "a node was restarted")
    for host in fleet.hosts.values():
        host.sh("(hale status --json || true) | jq --exit-status '.config.reloads == 1'")
    require(not fleet.apply().changed, "a second run changed a host")


def checks_are_added_and_removed_by_a_reload(fleet: Fleet) -> None:
    before, host = fleet.invocations(), fleet.hosts["host-1"]
    own = "[[telemetry.checks]]\nname = 'own'\nargv = ['true']\n"
    host.write("/etc/hale/conf.d/own.toml", own)
    clash = json.dumps({"hale_checks": [{"name": "own", "argv": ["true"]}]})
    fleet.refused("another check has this name", "--limit=host-1", f"--extra-vars={clash}")

    fleet.host_variables["host-1"]["hale_checks"] = [
        {"service": "api", "url": "http://127.0.0.1:7117/readyz"},
        {"name": "account", "argv": ["sh", "-c", "id -un > /tmp/account"]},
    ]
    require(fleet.apply().changed == {"host-1"}, "the checks changed another host")
    eventually(lambda: host.sh("grep -x nobody /tmp/account && hale services api"))
    require(not fleet.apply("--limit=host-1").changed, "a second run changed the host")

    del fleet.host_variables["host-1"]["hale_checks"]
    fleet.apply("--limit=host-1")
    require(host.sh("ls /etc/hale/conf.d").split() == ["own.toml"], "the wrong files are left")
    host.sh("(hale status --json || true) | jq --exit-status '.config.reloads == 3'")
    require(fleet.invocations() == before, "a node was restarted")


def a_new_configuration_restarts_one_host_at_a_time(fleet: Fleet) -> None:
    fleet.variables["log_format"] = "json"
    fleet.apply_in_turn()
    require_one_cluster(fleet)


def a_new_build_restarts_one_host_at_a_time(fleet: Fleet) -> None:
    fleet.variables["build"] = str(fleet.world.case / "second")
    fleet.apply_in_turn()
    for host in fleet.hosts.values():
        host.sh(f"cmp /proc/{host.main_pid('hale')}/exe /case/second/hale")
    require_one_cluster(fleet)


def a_node_with_other_data_is_refused(fleet: Fleet) -> None:
    host = fleet.add()
    host.sh("dpkg --install /case/second/hale.deb")
    host.write("/etc/hale/hale.toml", '[decision]\nmode = "observe"\n')
    host.sh("systemctl start hale")
    host.wait_until_ready()
    fleet.refused("has run alone", "--limit=host-4")
    host.sh("systemctl stop hale; mv /var/lib/hale /var/lib/hale.alone")
    host.sh("hale init --bind 127.0.0.1:7118")
    fleet.refused("belong to different clusters")
    host.sh("rm -r /var/lib/hale")


def a_failed_join_leaves_no_token(fleet: Fleet) -> None:
    host = fleet.hosts["host-4"]
    variables = {"hale_seeds": [f"{GATEWAY}:7118"], "hale_ready_timeout": 2}
    fleet.refused("did not become ready", "--limit=host-4", f"--extra-vars={json.dumps(variables)}")
    require_no_join_token(fleet)
    host.sh("[ $(systemctl show --value -p MainPID hale) = 0 ]; [ ! -e /var/lib/hale/cluster.id ]")


def a_host_is_added_with_a_limit(fleet: Fleet) -> None:
    before = fleet.invocations()
    # Another controller has the admin's token only in a vault.
    vault = fleet.world.scratch / "vault.yml"
    vault.write_text(f"hale_admin_token: {fleet.encrypt(fleet.token('admin'))}")
    no_token = f"--extra-vars=hale_tokens_dir={fleet.world.scratch}/none"
    fleet.apply("--limit=host-4", f"--extra-vars=@{vault}", no_token)
    require_one_cluster(fleet)
    require_no_join_token(fleet)
    require(not fleet.apply().changed, "the new host changed the others' configuration")
    require(fleet.invocations() | {"host-4": ""} == before | {"host-4": ""}, "a node restarted")


def a_rebuilt_first_host_creates_no_cluster(fleet: Fleet) -> None:
    fleet.rebuild("host-1")
    # Without the admin's token, only the other hosts show that a cluster exists.
    no_token = f"--extra-vars=hale_tokens_dir={fleet.world.scratch}/none"
    others = tuple(name for name in fleet.hosts if name != "host-1")
    fleet.refused("could not be inspected", "--limit=host-1", no_token, unreachable=others)
    fleet.refused("could not be inspected", no_token, unreachable=others)
    # With an incomplete inventory, only the token does.
    hosts, fleet.hosts = fleet.hosts, {"host-1": fleet.hosts["host-1"]}
    fleet.refused("shows that there was one")
    fleet.hosts = hosts
    require_blank(fleet, "host-1")


def a_rebuilt_first_host_joins(fleet: Fleet) -> None:
    play = fleet.play("--limit=host-1", unreachable=("host-2",))
    require(not play.failed, "an unreachable member prevented the join")
    require_one_cluster(fleet)
    require_no_join_token(fleet)


def a_stopped_cluster_starts(fleet: Fleet) -> None:
    for host in fleet.hosts.values():
        host.sh("systemctl stop hale")
    fleet.apply()
    require_one_cluster(fleet)


def no_secret_is_logged_or_left(fleet: Fleet) -> None:
    token = fleet.hale("token create")
    # Join tokens are not stored, so they are recognized by their format.
    shape = r"tok_[a-z0-9]+\.[0-9a-f]{64}"
    require(re.search(shape, token["token"]), "join tokens have another format")
    users = [re.escape(fleet.token(path.stem)) for path in fleet.tokens.glob("*.token")]
    require(len(users) == len(USERS) + 1, "a user's token is missing")
    tokens = "|".join([shape, *users])
    secrets = re.compile(f"{tokens}|{SECRET.split()[0]}")
    logs = [*fleet.outputs, *(host.sh("journalctl --all") for host in fleet.hosts.values())]
    for log in logs:
        leaks = [line for line in log.splitlines() if secrets.search(line)]
        require(not leaks, f"a secret was logged: {leaks[:1]}")
    for host in fleet.hosts.values():
        places = "/etc /root /tmp /run /var/tmp /var/log /var/lib/hale"
        files = host.sh(f"grep -rlPs -D skip -f - {places} || true", stdin=tokens)
        require(not files, f"tokens are left on {host.name}:\n{files}")


STEPS = [
    check_mode_changes_no_blank_host,
    three_hosts_form_one_cluster,
    text_stays_text,
    a_second_run_changes_nothing,
    bad_input_is_explained,
    an_invalid_configuration_is_not_installed,
    a_failed_restart_stops_the_rollout,
    a_setting_that_a_reload_applies_restarts_no_host,
    checks_are_added_and_removed_by_a_reload,
    a_new_configuration_restarts_one_host_at_a_time,
    a_new_build_restarts_one_host_at_a_time,
    a_node_with_other_data_is_refused,
    a_failed_join_leaves_no_token,
    a_host_is_added_with_a_limit,
    a_rebuilt_first_host_creates_no_cluster,
    a_rebuilt_first_host_joins,
    a_stopped_cluster_starts,
    no_secret_is_logged_or_left,
]


def print_diagnostics(fleet: Fleet) -> None:
    traceback.print_exc()
    results = re.compile(
        r"^(?:TASK |ERROR!)[^\n]*|^(?:fatal|failed): .*?^}", re.MULTILINE | re.DOTALL
    )
    for output in fleet.outputs[-1:]:
        print("\n".join(results.findall(output))[-8000:])
    for host in fleet.hosts.values():
        print(host.name, host.sh("journalctl --lines 20 --unit hale"), flush=True)


def main(image: str, builds: str) -> int:
    create_bridge()
    passed = 0
    with ExitStack() as stack:
        fleet = Fleet(World(Path(image), Path(builds), stack))
        for step in STEPS:
            name, began = step.__name__.replace("_", " "), time.monotonic()
            try:
                step(fleet)
            except FailureError:
                print_diagnostics(fleet)
                print(f"{name}: FAILED; the later steps count as failed")
                break
            passed += 1
            print(f"{name}: ok ({time.monotonic() - began:.0f} s)", flush=True)
    print(f"{passed} passed, {len(STEPS) - passed} failed")
    return 0 if passed == len(STEPS) else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
