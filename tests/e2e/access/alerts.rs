//! One answer for the requests of an alert.

use hale_harness::{Fleet, Playbook, Service, WAIT_TIMEOUT, check, command, wait_for, wait_until};
use serde_json::{Value, json};

#[test]
fn an_alert_is_approved_within_each_hosts_scope_and_policy_and_only_as_shown() {
    let mut fleet = Fleet::new(None);
    let shops = [1, 2, 3].map(|n| Service::start(&fleet.scratch.path(&format!("host-{n}.broken"))));
    let broken = fleet.scratch.text_path("${incident.host}.broken");
    Playbook::of("shop_revive", "shop")
        .not_idempotent()
        .step(command("repair", &["/bin/rm", "-f", &broken]))
        .verify(check("repaired", "steps.repair.exit == 0"))
        .write(&fleet.scratch);
    let config = |n: usize| {
        format!(
            "[node.tags]\nteam = 't{n}'\n[services.shop]\nhealth_url = '{}'\n",
            shops[n].url()
        )
    };
    fleet.members[0].sections += &config(0);
    fleet.found();
    for _ in 0..2 {
        let n = fleet.add(fleet.joining());
        fleet.members[n].sections += &config(n);
        fleet.members[n].run();
    }
    fleet.settle();
    let desk = &fleet.members[0];
    let cli = |line: &str| desk.cli(&Vec::from_iter(line.split(' ')));
    let token = |user: &str| {
        let added = cli(&format!("user add {user} --role approver --json"))
            .succeeded()
            .json();
        added["token"].as_str().unwrap().to_owned()
    };
    let (ada, bo) = (token("ada --tag team=t1"), token("bo"));
    cli("policy set two --approvers 2 --tag team=t2").succeeded();
    wait_until("the checks have passed", WAIT_TIMEOUT, || {
        shops.iter().all(|shop| shop.requests() >= 5)
    });
    shops.iter().for_each(Service::break_it);
    let alert = wait_for("one alert has 3 requests", 2 * WAIT_TIMEOUT, || {
        let asks = |member: &&Value| member["requests"][0].is_string();
        let is_complete = |alert: &&Value| {
            alert["members"]
                .as_array()
                .unwrap()
                .iter()
                .filter(asks)
                .count()
                == 3
        };
        let open = desk.get("/v1/alerts");
        Some(
            open["alerts"].as_array()?.iter().find(is_complete)?["id"]
                .as_str()?
                .to_owned(),
        )
    });

    let pending = desk.get("/v1/approvals");
    let (first, other_plan) = (
        pending["approvals"][0]["id"].as_str().unwrap(),
        &pending["approvals"][1]["plan_digest"],
    );
    let body = json!({"by": "cy", "plans": {first: other_plan}});
    desk.post(&format!("/v1/alerts/{alert}/approve"), &body);
    assert_eq!(desk.get("/v1/approvals")["approvals"], pending["approvals"]);

    let answer = |verb: &str, token: &str| {
        let answers = cli(&format!("{verb} {alert} --json --token {token}"))
            .succeeded()
            .json();
        let results = answers["results"].as_array().unwrap().iter();
        Value::from_iter(results.map(|r| json!([r["host"], r["state"] == "waiting"])))
    };
    assert_eq!(answer("approve", &ada), json!([["host-2", false]]));
    assert_eq!(
        answer("approve", &bo),
        json!([["host-1", false], ["host-3", true]])
    );
    // A local token cannot approve under a policy.
    assert_eq!(cli(&format!("approve {alert}")).code, Some(4));
    wait_until("the approved hosts are repaired", 2 * WAIT_TIMEOUT, || {
        shops[..2].iter().all(|shop| !shop.broken.exists())
    });
    assert_eq!(answer("deny", &bo), json!([["host-3", false]]));
    assert!(shops[2].broken.exists());
}
