//! Stores the alerts that Alertmanager, Uptime Kuma and Gatus post, each for the host that it is about.

use super::NodeState;
use hale_api::{
    AlertmanagerAlert, AlertmanagerMessage, AlertsAccepted, Consistency, Problem, Reply,
};
use hale_config::Config;
use hale_config::alerts::Role;
use hale_consensus::Ledger;
use hale_consensus::ledger::{RULES_WITH_SIGNALS, limits::MAX_SIGNALS};
use hale_model::access::Caller;
use hale_model::hosts::{self, Claim};
use hale_model::ledger::Command;
use hale_model::signal::{
    MAX_SIGNALS_PER_UPDATE, Signal, SignalChange, SignalState, Update, Upstream, WORKLOAD_LABEL,
};
use hale_model::{HostName, ServiceName};
use hale_pipeline::map::{Behind, Probed};
use hale_pipeline::relay::workloads;
use hale_support::now;
use std::time::Duration;

const SERVICE_LABEL: &str = "hale_service";
/// Limit on asking the members for their sites. Gatus gives a request 10 s.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(6);

impl NodeState {
    /// Returns once a quorum has the alerts. Temporary failures are 503, which Alertmanager retries.
    pub(super) async fn receive_alerts(
        &self,
        caller: &Caller,
        message: AlertmanagerMessage,
    ) -> Reply<AlertsAccepted> {
        let config = self.config.current();
        let convert = |l: &Ledger| {
            let signals = message.alerts.iter().map(|alert| signal(l, &config, alert));
            (l.rules(), signals.collect::<Vec<_>>())
        };
        let (rules, mut signals) = self.ledger(Consistency::Linearizable, convert).await?;
        if rules < RULES_WITH_SIGNALS {
            return Err(Problem::unavailable(
                "cannot accept alerts until every node runs this release",
                "`hale members` shows their versions",
            ));
        }
        Box::pin(self.follow_addresses(&config, &message.alerts, &mut signals)).await;

        // Resolutions make room for new alerts.
        signals.sort_by_key(|signal| signal.state != SignalState::Resolved);
        let mut dropped = message.truncated_alerts;
        if dropped > 0 {
            tracing::warn!(dropped, "Alertmanager left out alerts; set `max_alerts: 0`");
        }
        for chunk in signals.chunks(MAX_SIGNALS_PER_UPDATE) {
            let update = Update {
                signals: chunk.to_vec(),
                dropped: std::mem::take(&mut dropped),
                ..Update::default()
            };
            let (node, upstream, at) = (self.key.node_id(), Upstream::Alertmanager, now());
            let change = SignalChange::Store {
                upstream,
                at,
                update,
            };
            self.propose_as(caller, Command::Signals { node, change })
                .await?;
        }
        self.ledger(Consistency::Linearizable, |l| outcome(l, &signals))
            .await?
    }

    /// Redirects each alert about a probed address to the member whose service answers that.
    async fn follow_addresses(
        &self,
        config: &Config,
        alerts: &[AlertmanagerAlert],
        signals: &mut [Signal],
    ) {
        let (mut waiting, mut addresses) = (vec![], vec![]);
        for (alert, signal) in alerts.iter().zip(signals) {
            let is_explicit = alert.labels.contains_key("hale_host")
                || signal.labels().contains_key(WORKLOAD_LABEL);
            let address = config.alert_mapping(alert.name(), &alert.labels).address();
            let Some(probed) = address.and_then(Probed::parse).filter(|_| !is_explicit) else {
                continue;
            };

            // An alert stays where it is until it has ended, whatever changes meanwhile.
            match self
                .consensus
                .read_stale(|ledger| destination(ledger, signal))
            {
                Some((host, service)) => redirect(signal, &host, service),
                None if signal.state == SignalState::Firing => {
                    waiting.push(signal);
                    addresses.push(probed);
                }
                None => {}
            }
        }
        if waiting.is_empty() {
            return;
        }

        // An alert that cannot be followed in time still reaches a person.
        let search = async {
            self.map
                .find_probed(&self.own_map().await, &addresses)
                .await
        };
        let found = tokio::time::timeout(SEARCH_TIMEOUT, search)
            .await
            .unwrap_or_default();
        for (signal, behind) in waiting.into_iter().zip(found) {
            let Some(Behind {
                front,
                is_front_failing,
                backend,
            }) = behind
            else {
                continue;
            };
            match backend.filter(|own| own.host != front.host && !is_front_failing) {
                Some(backend) => redirect(signal, &backend.host, Some(backend.service)),
                None => redirect(signal, &front.host, None),
            }
        }
    }
}

/// Returns the host and the named service of an alert that already fires on a member.
fn destination(ledger: &Ledger, signal: &Signal) -> Option<(HostName, Option<ServiceName>)> {
    let feed = ledger.feed(Upstream::Alertmanager)?;
    let stored =
        (feed.signals.get(&signal.key)).filter(|own| own.signal.state == SignalState::Firing)?;
    let service = stored.signal.labels().remove(SERVICE_LABEL);
    Some((
        stored.host.clone()?,
        service.and_then(|name| name.parse().ok()),
    ))
}

/// Sets the host of an alert, and its service unless the sender has named one.
fn redirect(signal: &mut Signal, host: &HostName, service: Option<ServiceName>) {
    signal.hosts = vec![host.to_string()];
    let labels = signal.labels();
    let Some(service) = service.filter(|_| !labels.contains_key(SERVICE_LABEL)) else {
        return;
    };

    let own = labels
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    let bare = Signal {
        message: signal.text_and_labels().0.to_owned(),
        service: Some(service.clone()),
        ..signal.clone()
    };
    *signal = bare.with_labels(std::iter::once((SERVICE_LABEL, service.as_str())).chain(own));
}

fn signal(ledger: &Ledger, config: &Config, alert: &AlertmanagerAlert) -> Signal {
    let mapping = config.alert_mapping(alert.name(), &alert.labels);
    let is_member = |claim: &Claim<'_>| ledger.member(claim).is_some();
    let host = hosts::subject(mapping.labels(Role::Host), is_member);
    let mut signal = alert.signal(host.map(|(_, value)| value));
    ledger.resolve_host(&mut signal.hosts);
    workloads::attribute(ledger, &alert.labels, signal)
}

fn outcome(ledger: &Ledger, signals: &[Signal]) -> Reply<AlertsAccepted> {
    let (feed, mut accepted) = (
        ledger.feed(Upstream::Alertmanager),
        AlertsAccepted::default(),
    );
    for signal in signals {
        match feed.and_then(|feed| feed.signals.get(&signal.key)) {
            Some(stored) if stored.host.is_some() => accepted.routed += 1,
            None if signal.state == SignalState::Firing => {
                return Err(Problem::unavailable(
                    format!("cannot store every alert: {MAX_SIGNALS} are already firing"),
                    "retry once some have resolved, or send fewer alerts to Hale",
                ));
            }
            _ => accepted.unrouted += 1,
        }
    }
    Ok(accepted)
}
