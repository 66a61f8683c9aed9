//! The map of services across real nodes.

use hale_harness::{Fleet, Member, SETTLE_TIMEOUT, Scratch, wait_for, wait_until};
use serde_json::{Value, json};
use std::net::TcpListener;
use std::process::{Command, Stdio};

fn dependencies_of_shop(member: &Member) -> Option<Value> {
    let map = member.get_ok("/v1/map")?;
    let shop = map["services"]
        .as_array()?
        .iter()
        .find(|s| s["service"] == "shop")?;
    Some(shop["dependencies"].clone())
}

#[test]
fn a_connection_is_mapped_to_another_host_and_outlasts_it() {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = server.local_addr().unwrap().port();
    // The client exits when its input closes.
    let script = format!("exec 3<>/dev/tcp/127.0.0.1/{port}; read -r; exec 3>&-; read -r");
    let mut client = Command::new("bash")
        .args(["-c", &script])
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    let scratch = Scratch::new();
    let pid_file = scratch.write("shop.pid", client.id().to_string());
    let mut fleet = Fleet::new(None);
    fleet.found();
    let sections = [
        format!("[services.store]\nport = {port}\n"),
        format!("[services.shop]\npid_file = {pid_file:?}\n"),
    ];
    let [store, shop] = sections.map(|section| {
        let at = fleet.add(fleet.joining());
        fleet.members[at].sections.push_str(&section);
        fleet.members[at].run();
        at
    });
    fleet.settle();
    let host = fleet.members[store].get("/v1/status")["host"].take();
    let expected = json!([{
        "address": format!("127.0.0.1:{port}"),
        "target": {"service": {"host": host, "service": "store"}},
        "sources": ["connection"],
    }]);
    wait_until("a third node shows the edge", SETTLE_TIMEOUT, || {
        dependencies_of_shop(&fleet.members[0]).as_ref() == Some(&expected)
    });

    std::io::Write::write_all(client.stdin.as_mut().unwrap(), b"\n").unwrap();
    fleet.members[shop].stop();
    fleet.members[store].kill9();
    fleet.members[shop].run();
    let after = wait_for("the map", SETTLE_TIMEOUT, || {
        dependencies_of_shop(&fleet.members[shop])
    });
    assert_eq!(after, expected);
    let printed = fleet.members[shop].cli(&["map"]).stdout;
    assert!(
        printed.contains("-> store on ") && printed.contains("no response"),
        "{printed}"
    );
    client.wait().unwrap();
}
