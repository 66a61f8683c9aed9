//! Stores the alerts that Alertmanager posts.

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
    MAX_SIGNALS_PER_UPDATE, Signal, SignalChange, SignalState, Update, Upstream,
};
use hale_pipeline::relay::workloads;
use hale_support::now;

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
