//! The health of the telemetry sources: this node's own, and those that are read for the cluster.

use super::NodeState;
use hale_api::Dropped;
use hale_consensus::Ledger;
use hale_consensus::ledger::RULES_WITH_SIGNALS;
use hale_consensus::ledger::signals::Feed;
use hale_model::SourceStatus;
use hale_model::signal::Upstream;
use hale_pipeline::CALL_TIMEOUT;
use hale_support::now;
use hale_telemetry::Loss;

impl NodeState {
    /// Returns the health of each source, and what the local ones have dropped.
    pub(super) async fn sources(&self) -> (Vec<SourceStatus>, Vec<Dropped>) {
        let telemetry = &self.slots.telemetry;
        let stats = telemetry
            .call(CALL_TIMEOUT, hale_telemetry::Message::Stats)
            .await;
        let (mut all, losses) = stats.map(|s| (s.sources, s.losses)).unwrap_or_default();
        all.extend(self.shared_sources());
        let config = self.config.current();
        let mut notes = config.telemetry.skipped.clone();
        let is_upgraded = self.consensus.read_stale(Ledger::predates_workers);
        let held = Vec::from_iter(
            config
                .decision
                .workers
                .iter()
                .map(String::as_str)
                .filter(|name| config.decision.holds_worker(name, is_upgraded)),
        );
        notes.extend((!held.is_empty()).then(|| {
            format!(
                "until `repair_workers = true` is set in `[decision]`, runs need approval for {}",
                held.join(", ")
            )
        }));

        let is_older = self.consensus.read_stale(Ledger::predates_extended_repairs);
        if is_older && config.decision.extended_repairs.is_none() {
            let note = "until `extended_repairs = true` is set in `[decision]`, the repairs that release 0.13 added need approval";
            all.push(SourceStatus::working("repairs", "").with_detail(note));
        }
        let has_programs = config.telemetry.checks.iter().any(|c| c.service.is_some());
        let is_settled =
            config.decision.restart.is_some() || config.decision.extended_repairs == Some(true);
        if has_programs && !is_settled && self.consensus.read_stale(Ledger::predates_consent) {
            let note = "until `restart = \"checks\"` is set in `[decision]`, a failing check program does not allow a restart";
            all.push(SourceStatus::working("consent", "").with_detail(note));
        }
        let held = config.decision.held_user_services(is_older);
        notes.extend((!held.is_empty()).then(|| {
            format!(
                "until `repair_user_services = true` is set in `[decision]`, runs need approval for {}",
                held.join(", ")
            )
        }));
        if is_upgraded && config.decision.auto_revert.is_none() {
            let note = "until `auto_revert = \"measured\"` is set in `[decision]`, a restore that is measured safe still needs approval";
            all.push(SourceStatus::working("snapshots", "").with_detail(note));
        }
        all.extend(
            notes
                .iter()
                .map(|note| SourceStatus::working("discovery", "").with_detail(note)),
        );
        (all, losses.into_sorted().into_iter().map(dropped).collect())
    }

    pub(super) fn shared_sources(&self) -> Vec<SourceStatus> {
        let config = self.config.current();
        let configured = [
            config
                .telemetry
                .kubernetes
                .as_ref()
                .map(|_| Upstream::Kubernetes),
            config.telemetry.aws.as_ref().map(|_| Upstream::Aws),
        ];
        self.consensus.read_stale(|l| {
            let read = configured.into_iter().flatten().flat_map(|u| reader(l, u));
            read.chain(l.feed(Upstream::Alertmanager).map(alerts))
                .collect()
        })
    }
}

fn dropped(loss: Loss) -> Dropped {
    let (description, fix) = loss.explain();
    Dropped {
        source: loss.source.to_owned(),
        target: loss.target,
        reason: loss.reason.to_owned(),
        description: description.to_owned(),
        fix: fix.map(str::to_owned),
        count: loss.count,
        last_at: loss.last_at,
    }
}

fn alerts(feed: &Feed) -> SourceStatus {
    let (upstream, at) = (Upstream::Alertmanager, now());
    let firing = || (feed.signals.values()).filter(|r| feed.is_firing(upstream, r, at));
    let unrouted = firing().filter(|routed| routed.host.is_none()).count();
    let detail = format!(
        "{} firing, {unrouted} of them for no known host",
        firing().count()
    );
    SourceStatus::working(upstream.as_str(), "").with_detail(&with_drops(detail, feed))
}

fn reader(ledger: &Ledger, upstream: Upstream) -> Vec<SourceStatus> {
    let failing = |cause: &str| vec![SourceStatus::failing(upstream.as_str(), "", cause)];
    if ledger.rules() < RULES_WITH_SIGNALS {
        return failing("waiting until every node runs this release");
    }
    let held = ledger.feed(upstream).and_then(|feed| {
        let holder = feed.reader.holder?;
        Some((feed, ledger.roster().find(|(node, _)| **node == holder)?.1))
    });
    let Some((feed, host)) = held else {
        return failing("no node holds the lease to read it yet");
    };
    let by = with_drops(format!("read by {host}"), feed);
    if feed.reader.status.is_empty() {
        return failing(&format!("no response yet; {by}"));
    }
    let attributed = |status: &SourceStatus| {
        let detail = match status.detail.is_empty() {
            true => by.clone(),
            false => format!("{}; {by}", status.detail),
        };
        SourceStatus {
            detail,
            ..status.clone()
        }
    };
    feed.reader.status.iter().map(attributed).collect()
}

fn with_drops(detail: String, feed: &Feed) -> String {
    match feed.reader.dropped {
        0 => detail,
        n => format!("{detail}, {n} dropped"),
    }
}
