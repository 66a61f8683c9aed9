//! A service that has never worked on its host is compared with the healthy hosts.

use hale_harness::{Fleet, Guarded, SETTLE_TIMEOUT, Scratch, free_port, wait_for};
use serde_json::json;
use std::process::{Command, Stdio};

#[test]
fn a_failing_host_names_its_release_and_its_variable_but_no_value() {
    let (scratch, mut fleet) = (Scratch::new(), Fleet::new(None));
    fleet.found();
    let hosts =
        [(41, "tr0ub4dor"), (41, "tr0ub4dor"), (42, "tr0ub4dour")].map(|(release, secret)| {
            let at = fleet.add(fleet.joining());
            let member = &mut fleet.members[at];
            let own = |name: &str| format!("{}/{name}", member.host);
            scratch.write(&own(&format!("releases/{release}/shop.py")), "");
            let link = scratch.path(&own("current"));
            std::os::unix::fs::symlink(format!("releases/{release}"), &link).unwrap();
            let file = scratch.write(
                &own("shop.env"),
                format!("NODE={at}\nDB_PASSWORD={secret}\n"),
            );
            let port = free_port().to_string();
            let mut server = Command::new("python3");
            server
                .args(["-m", "http.server", "--bind", "127.0.0.1", &port])
                .current_dir(&link)
                .stderr(Stdio::null());
            let server = (release == 41).then(|| Guarded::spawn(&mut server));
            member.sections += &format!(
                "[services.shop]\nhealth_url = 'http://127.0.0.1:{port}/'\n\
             release_link = {link:?}\nconfig_paths = [{file:?}]\n"
            );
            member.run();
            (at, server)
        });
    let (failing, other) = (&fleet.members[hosts[2].0], &fleet.members[0]);
    let view = wait_for("a comparison with both hosts", 2 * SETTLE_TIMEOUT, || {
        let list = failing.get_ok("/v1/incidents")?;
        let row = list["incidents"]
            .as_array()?
            .iter()
            .find(|row| row["service"] == "shop" && row["host"] == failing.host)?;
        let view = other.get_ok(&format!("/v1/incidents/{}", row["id"].as_str()?))?;
        (view["incident"]["peers"][0]["healthy_hosts"] == 2).then_some(view)
    });
    let peers = view["incident"]["peers"].as_array().unwrap();
    let subjects = Vec::from_iter(peers.iter().map(|found| &found["subject"]));
    assert_eq!(json!(subjects), json!(["current", "DB_PASSWORD"]));
    assert!(!view.to_string().contains("tr0ub4do"), "{view:#}");
    let why = other
        .cli(&["why", view["incident"]["id"].as_str().unwrap()])
        .succeeded();
    let line = format!(
        "{} runs release 42; the 2 healthy hosts run 41",
        failing.host
    );
    assert!(why.stdout.contains(&line), "{why}");
}
