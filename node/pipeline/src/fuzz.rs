//! Fuzz targets for Alertmanager's alerts, and for the service maps of other hosts.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

use super::{map, relay};
use hale_api::AlertmanagerMessage;
use hale_config::Config;
use hale_config::alerts::Role;
use hale_consensus::Ledger;
use hale_hostile::Parser;
use hale_model::map::{HostMap, ServiceMap};
use hale_model::signal::Upstream;
use hale_model::{Batch, Timestamp};
use serde_json::json;
use std::sync::LazyLock;

/// All fuzz targets of this crate.
pub const PARSERS: &[Parser] = &[ALERTS, MAP];

const ALERTS: Parser = Parser {
    name: "alerts",
    seeds: || {
        let labels = [
            json!({"alertname": "HostOutOfDiskSpace", "instance": "[::1]:9100", "mountpoint": "/a, \"b\""}),
            json!({"alertname": "ProbeFailed", "instance": "http://u@db-1:8000/up", "severity": "page"}),
            json!({"alertname": "KubePodCrashLooping", "namespace": "shop", "pod": "web-5d-x1"}),
        ];
        let annotations =
            json!({"summary": "It  fails (a=b).", "description": "x LABELS = map[a:b]"});
        let alert =
            |labels| json!({"status": "firing", "labels": labels, "annotations": annotations});
        labels
            .map(|l| json!({"alerts": [alert(l)]}).to_string().into_bytes())
            .into()
    },
    feed: alerts,
};

const MAP: Parser = Parser {
    name: "service_map",
    seeds: || vec![OWN_MAP.replace("web-1", "db-1").into()],
    feed: service_map,
};

const OWN_MAP: &str = r#"{"host":"web-1","environment":"prod","network":"n","addresses":["10.0.0.1"],
"services":[{"host":"web-1","service":"db","health":"failing","listens":["[::]:5432","*:1","/run/db.sock"],
"dependencies":[{"address":"a:1","target":"outside","sources":["trace"]},
{"address":"b:2","target":{"service":{"host":"web-1","service":"db"}},"sources":["declared"]}]}]}"#;

/// Follows each alert to the event on its host. It must fit the ledger, and its labels must arrive
/// unchanged or not at all.
fn alerts(bytes: &[u8]) {
    static CONFIG: LazyLock<Config> = LazyLock::new(|| {
        let text =
            "[services.shop]\nunit = \"a.service\"\nhealth_url = \"http://127.0.0.1:8000/up\"";
        let config = Config::parse("hale.toml".as_ref(), text).unwrap();
        config.settled("db-1").unwrap()
    });
    let Ok(message) = serde_json::from_slice::<AlertmanagerMessage>(bytes) else {
        return;
    };
    let at = Timestamp::default();
    for alert in &message.alerts {
        let mapping = CONFIG.alert_mapping(alert.name(), &alert.labels);
        let host = hale_model::hosts::subject(mapping.labels(Role::Host), |_| false);
        let signal = alert.signal(host.map(|(_, value)| value));
        for (name, value) in signal.labels() {
            assert_eq!(alert.labels.get(&name), Some(&value), "{signal:?}");
        }
        let signal = relay::workloads::attribute(&Ledger::default(), &alert.labels, signal);
        assert!(signal.is_within_limits());
        let mut batch = Batch {
            host: "db-1".parse().unwrap(),
            at,
            samples: vec![],
            events: vec![relay::event(Upstream::Alertmanager, &signal, at)],
            snapshot: json!({"metrics": {"system": {"disk_usage_percent": {"/": 91.0}}}}),
            dropped: 0,
            is_extra: false,
        };
        relay::alerts::interpret(&CONFIG, &|_, _| None, &mut batch);
        batch.events[0].check_against_kind().unwrap();
    }
}

/// Checks that the groups of a map refer only to each other, also if the services form a cycle.
fn service_map(bytes: &[u8]) {
    let own: HostMap = serde_json::from_str(OWN_MAP).unwrap();
    let Ok(other) = serde_json::from_slice::<HostMap>(bytes) else {
        return;
    };
    map::fuzzed(&own, &other);
    let all = ServiceMap {
        services: [own.services, other.services].concat(),
        silent: vec![],
    };
    let groups = all.fold();
    for group in &groups {
        assert!(group.depth < groups.len() && group.label().starts_with(&group.name));
        assert!(group.uses.keys().all(|index| *index < groups.len()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_hostile::hold_for;

    #[test]
    fn alerts_and_service_maps_keep_their_properties() {
        hold_for(&ALERTS, 256);
        hold_for(&MAP, 256);
    }
}
