//! The results of outside probes reach the service that was probed, or else a person.

use hale_harness::{Fleet, Member, SETTLE_TIMEOUT, wait_for, wait_until};
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

fn verdict(node: &Member, service: &str) -> Option<Value> {
    let all = node.get_ok("/v1/services")?;
    let mut all = all["services"].as_array()?.iter();
    Some(all.find(|one| one["service"] == service)?["verdict"].clone())
}

#[test]
fn uptime_kuma_and_gatus_set_the_verdict_of_the_service_behind_a_proxy_on_another_member() {
    let shop = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = shop.local_addr().unwrap().port();
    let mut fleet = Fleet::new(None);
    fleet.members[0].sections += &format!("[services.shop]\nport = {port}\n");
    fleet.found();

    let site = format!(
        "http {{ server {{ server_name shop.example; location / {{ proxy_pass http://127.0.0.1:{port}; }} }} }}"
    );
    let config = fleet.scratch.write("nginx.conf", site);
    let proxy = fleet.add(fleet.joining());
    fleet.members[proxy].sections += &format!("[services.front]\nnginx_conf = {config:?}\n");
    fleet.members[proxy].run();
    let (node, proxy) = (&fleet.members[0], &fleet.members[proxy]);
    wait_until("the proxy knows its backend", 2 * SETTLE_TIMEOUT, || {
        proxy.get("/v1/map/local")["sites"][0]["locations"][0]["backend"]["service"] == "shop"
    });

    let kuma = |is_up: bool, url: &str| {
        let monitor = json!({"id": 1, "name": "Shop", "type": "http", "url": url});
        let heartbeat =
            json!({"status": u8::from(is_up), "msg": "Request failed with status code 500"});
        let message = json!({"heartbeat": heartbeat, "monitor": monitor, "msg": "[Shop]"});
        node.post("/v1/alerts/uptime-kuma", &message)
    };
    let gatus = |is_up: bool, url: &str| {
        let status = if is_up { "RESOLVED" } else { "TRIGGERED" };
        let message = json!({"status": status, "name": "Shop", "url": url});
        proxy.post("/v1/alerts/gatus", &message)
    };
    for send in [&kuma as &dyn Fn(bool, &str) -> Value, &gatus] {
        assert_eq!(send(false, "https://shop.example.org/")["unrouted"], 1);
        assert_eq!(send(false, "https://shop.example/login")["routed"], 1);
        wait_until("the shop fails", SETTLE_TIMEOUT, || {
            verdict(node, "shop") == Some(json!("fails"))
        });
        assert_ne!(verdict(proxy, "front"), Some(json!("fails")));

        assert_eq!(send(true, "https://shop.example/login")["routed"], 1);
        wait_for("the shop no longer fails", SETTLE_TIMEOUT, || {
            verdict(node, "shop").filter(|verdict| verdict != "fails")
        });
    }
}

#[test]
fn a_scraped_probe_of_another_host_pages_and_blames_no_service_with_the_same_port() {
    let exporter = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = exporter.local_addr().unwrap().port();
    let success = Arc::new(AtomicU8::new(0));
    let value = Arc::clone(&success);
    std::thread::spawn(move || {
        for mut client in exporter.incoming().flatten() {
            let _ = client.read(&mut [0; 2048]);
            let value = value.load(Ordering::SeqCst);
            let _ = write!(client, "HTTP/1.0 200 OK\r\n\r\nprobe_success {value}\n");
        }
    });

    let mut fleet = Fleet::new(None);
    fleet.members[0].sections += &format!(
        "[services.shop]\nport = {port}\n[[telemetry.prometheus]]\n\
         url = \"http://127.0.0.1:{port}/probe?target=http://u:hunter2@shop.example:{port}/\"\n"
    );
    fleet.found();
    let node = &fleet.members[0];
    let incident = |state: &str| {
        wait_for(
            &format!("the incident is {state}"),
            2 * SETTLE_TIMEOUT,
            || {
                let all = node.get("/v1/incidents?state=all");
                let is_it = |one: &&Value| {
                    one["title"].to_string().contains("shop.example") && one["state"] == state
                };
                all["incidents"].as_array()?.iter().find(is_it).cloned()
            },
        )
    };

    let open = incident("open");
    assert_eq!(
        (&open["service"], &open["urgency"]),
        (&Value::Null, &json!("page")),
        "{open}"
    );
    assert!(!open.to_string().contains("hunter2"), "{open}");
    success.store(1, Ordering::SeqCst);
    assert_eq!(incident("resolved")["id"], open["id"]);
}
