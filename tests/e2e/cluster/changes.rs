//! `hale changes` about a real nginx, through another node than the one that watches it.

use hale_harness::{Fleet, Nginx, ProcessOutput, SETTLE_TIMEOUT, run, wait_for};
use serde_json::{Value, json};
use std::process::Command;

const SECRET: &str = "tr0ub4dor-and-3";

fn cli(fleet: &Fleet, line: &str) -> ProcessOutput {
    fleet.members[0].cli(&line.split(' ').collect::<Vec<_>>())
}

#[track_caller]
fn wait_for_list(fleet: &Fleet, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
    wait_for(what, SETTLE_TIMEOUT, || {
        Some(cli(fleet, "changes --json").json()).filter(|list| holds(list))
    })
}

/// Starts 2 nodes, and waits until the second has a snapshot of nginx.
fn fleet(nginx: &Nginx) -> Fleet {
    let mut fleet = Fleet::new(None);
    fleet.found();
    let last = fleet.add(fleet.joining());
    let last = &mut fleet.members[last];
    last.sections = format!(
        "{}[services.nginx]\nhealth_url = \"http://127.0.0.1:{}/\"\npid_file = {:?}\n\
         config_paths = [{:?}]\n",
        last.sections.replace("\"2s\"", "\"1s\""),
        nginx.port,
        nginx.scratch.path("nginx.pid"),
        nginx.scratch.write("geo.db", b"\0\x01\xff"),
    );
    // Hale trusts only files that are older than the processes that loaded them.
    reload(nginx);
    last.run();
    fleet.settle();
    wait_for_list(&fleet, "a snapshot", |list| {
        list["services"][0]["known_good_at"].is_string()
    });
    fleet
}

fn reload(nginx: &Nginx) {
    let mut command = Command::new(&nginx.program);
    command.args(["-s", "reload", "-c"]).arg(nginx.config());
    run(&mut command, SETTLE_TIMEOUT).succeeded();
}

#[test]
fn an_edit_is_pending_until_the_reload_and_outlives_the_node() {
    let Some(nginx) = Nginx::start("an_edit_is_pending_until_the_reload_and_outlives_the_node")
    else {
        return;
    };
    let mut fleet = fleet(&nginx);
    let empty = cli(&fleet, "changes").succeeded();
    for text in ["No changes.", "host-2  nginx", "geo.db"] {
        assert!(empty.stdout.contains(text), "{text}: {empty}");
    }

    let added = format!("\ngzip on;\nproxy_set_header X-Api-Key {SECRET};\naccess_log off;");
    let edited = nginx
        .scratch
        .read("nginx.conf")
        .replace("access_log off;", &added);
    nginx.scratch.write("nginx.conf", edited);
    let pending = wait_for_list(&fleet, "the edit", |list| {
        list.to_string().contains("+gzip on;")
    });
    assert_eq!(pending["changes"][0]["state"], "pending", "{pending:#}");
    assert!(!pending.to_string().contains(SECRET), "{pending:#}");
    let shown = cli(&fleet, "changes --host host-2 --service nginx --since 1h").succeeded();
    for text in ["pending  nginx on host-2", "nginx.conf", "+gzip on;"] {
        assert!(shown.stdout.contains(text), "{text}: {shown}");
    }

    reload(&nginx);
    let good = wait_for_list(&fleet, "the reload", |list| {
        list["changes"][0]["state"] == "good"
    });
    assert_eq!(good["changes"].as_array().unwrap().len(), 1, "{good:#}");
    assert!(!good.to_string().contains(SECRET), "{good:#}");
    let chart = cli(&fleet, "metrics host-2 health.up").succeeded();
    assert_eq!(chart.stdout.matches('▲').count(), 2, "{chart}");
    assert_filters(&fleet);
    assert_scopes(&fleet);

    fleet.members[1].kill9();
    let partial = cli(&fleet, "changes --service nginx");
    assert_eq!(partial.code, Some(1), "{partial}");
    assert!(
        partial.stderr.contains("host-2 did not respond"),
        "{partial}"
    );
    fleet.members[1].run();
    wait_for_list(&fleet, "the same history", |list| {
        list["changes"] == good["changes"]
    });
}

fn assert_filters(fleet: &Fleet) {
    for options in ["--host host-1", "--since 2999-01-01"] {
        let list = cli(fleet, &format!("changes --json {options}")).json();
        assert_eq!(list["changes"], json!([]), "{options}");
    }
    for (options, code, text) in [
        ("--host host-9", 1, "host host-9 not found"),
        ("--service ngnix", 1, "service ngnix not found"),
        ("--host host-1 --service nginx", 1, "not found on host-1"),
        ("--since yesterday", 2, "a duration such as"),
    ] {
        let result = cli(fleet, &format!("changes {options}"));
        assert!(
            result.code == Some(code) && result.stderr.contains(text),
            "{result}"
        );
    }
}

fn assert_scopes(fleet: &Fleet) {
    for (user, is_visible) in [
        ("ana --service nginx", true),
        ("bo --host host-2", true),
        ("cy --service shop", false),
        ("di --host host-1", false),
    ] {
        let added = cli(fleet, &format!("user add {user} --role viewer --json")).json();
        let command = format!(
            "changes --json --token {}",
            added["token"].as_str().unwrap()
        );
        let all = cli(fleet, &command).succeeded();
        assert_eq!(all.stdout.contains("nginx"), is_visible, "{user}: {all}");
        let named = cli(fleet, &format!("{command} --host host-2 --service nginx"));
        assert_eq!(
            named.code,
            Some(if is_visible { 0 } else { 4 }),
            "{user}: {named}"
        );
    }
}
