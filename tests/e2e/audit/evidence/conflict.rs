//! A compromised voter shows one node a checkpoint of another history.

use super::forger::Forger;
use hale_harness::{Fleet, SETTLE_TIMEOUT, wait_for, wait_until};
use hale_model::wire;
use hale_transport::{Config, Endpoint, Lane, Limits, Peer, Trust};
use std::sync::Arc;

/// The number of the request that exchanges checkpoints.
const COMPARE: u32 = 13;

#[test]
fn a_conflicting_checkpoint_spreads_by_gossip_and_raises_a_critical_incident() {
    let mut fleet = Fleet::of(3);
    wait_until("host-3 cosigns", SETTLE_TIMEOUT, || {
        fleet.members[2]
            .cli(&["audit", "checkpoint"])
            .stdout
            .contains("/host-3 ")
    });
    let export = fleet.members[2]
        .cli(&["audit", "export"])
        .succeeded()
        .stdout;
    let forger = Forger::new(&fleet.members[2], &export);
    fleet.members[2].kill9();

    let victim = &fleet.members[1];
    let cluster = std::fs::read_to_string(victim.data.join("cluster.id")).unwrap();
    let cluster = u64::from_str_radix(cluster.trim(), 16).unwrap();
    let peer = Peer {
        node: Forger::new(victim, &export).key.node_id(),
        addr: victim.udp,
    };
    let request = wire::encode(&(COMPARE, vec![forger.fork().to_string()])).unwrap();
    let frame = wire::frame(hale_consensus::REQUEST, cluster, &request).unwrap();
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let (endpoint, _arrivals) = Endpoint::bind(Config {
            key: forger.key.clone(),
            cluster,
            bind: ([127, 0, 0, 1], 0).into(),
            trust: Trust {
                roster: Arc::new(|_| true),
                joins: Arc::new(|| false),
            },
            limits: Limits::default(),
        })
        .unwrap();
        endpoint
            .ask(peer, Lane::Main, &frame, SETTLE_TIMEOUT)
            .await
            .unwrap();
    });

    for member in fleet.running() {
        let incident = wait_for("the node raises an incident", SETTLE_TIMEOUT, || {
            let mut incidents = member.get_ok("/v1/incidents")?["incidents"].take();
            let own = |i: &&mut serde_json::Value| i["host"] == member.host.as_str();
            Some(incidents.as_array_mut()?.iter_mut().find(own)?.take())
        });
        assert!(
            incident["severity"] == "critical" && incident.to_string().contains("checkpoint"),
            "{incident}"
        );
        let evidence =
            std::fs::read_to_string(member.data.join("ledger/checkpoint-conflict.txt")).unwrap();
        assert!(evidence.contains(&forger.fork().to_string()), "{evidence}");
    }
}
