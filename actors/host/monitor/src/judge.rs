//! Turns the series of bad observations into findings, by the rules of the table.

use crate::evidence::{Evidence, Key, Series, Spread, Subject};
use crate::failure::{Failure, FailureKind};
use crate::input::{Endpoint, Role};
use crate::listeners::Listeners;
use crate::relief::Relief;
use crate::replies::Replies;
use crate::report::Finding;
use crate::table::{COINCIDENCE, MOMENT, Needs, PERSISTENCE, Source};
use crate::usual::Channel;
use hale_model::Timestamp;
use std::time::Duration;

/// The share of requests in percent above which a service still serves its clients.
const MIN_SERVED_PERCENT: u8 = 50;

/// A service at one time.
#[derive(Clone, Copy)]
pub(crate) struct Judge<'a> {
    pub(crate) now: Timestamp,
    pub(crate) evidence: &'a Evidence,
    pub(crate) replies: &'a Replies,
    pub(crate) listeners: &'a Listeners,
    pub(crate) role: &'a Role,
    pub(crate) relief: &'a Relief,
    pub(crate) started_at: Option<Timestamp>,
    /// When it last started or changed.
    pub(crate) changed_at: Option<Timestamp>,
    pub(crate) served_percent: Option<u8>,
    /// Whether the team's URL or program passes.
    pub(crate) passes_teams_check: bool,
    /// Whether a probe passes.
    pub(crate) passes_a_probe: bool,
    pub(crate) is_upstream_failing: bool,
    /// Whether the checks and probes have just been repeated, so that one failure is enough.
    pub(crate) is_examination: bool,
}

impl Judge<'_> {
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let all = self
            .evidence
            .iter()
            .filter_map(|(key, series)| self.finding(key, series));
        let mut all = Vec::from_iter(all);

        // A failed handshake says more than a closed connection.
        let is_vague = |kind| {
            !matches!(
                kind,
                FailureKind::Handshake | FailureKind::CertificateExpired
            )
        };
        all.sort_by_key(|one| (!one.is_confirmed, one.source, is_vague(one.failure.kind)));
        all
    }

    fn finding(&self, key: &Key, series: &Series) -> Option<Finding> {
        let (source, subject) = key;
        if self.is_excused(*source, series) {
            return None;
        }

        // What clients show casts doubt only while it keeps happening.
        let is_confirmed = self.is_confirmed(key, series);
        let is_hint = match (source, subject) {
            (Source::SmallerReplies, _) | (_, Subject::Route(..)) => {
                !self.has_agreement(key, series)
            }
            (Source::NewError, _) => !self.is_workers(series),
            _ => source.is_hint(),
        };
        let is_faint = series.count == 1 || self.now.since(series.latest) >= PERSISTENCE;
        if !is_confirmed && (is_hint || source.is_provokable() && is_faint) {
            return None;
        }

        let mut failure = series.failure.clone();
        let name = match subject {
            Subject::Named(name) => name.clone(),
            _ => String::new(),
        };
        match source {
            _ if source.is_probe() => self.describe_probe(&name, &mut failure),
            Source::Alert if !is_confirmed => failure.message += ", and may be out of date",
            Source::NewError => {
                failure.message =
                    "it has logged errors ever since it started, and did not before".into()
            }
            _ => {}
        }
        if source.rule().needs == Needs::Agreement && self.new_error(series).is_some() {
            failure.message += ", and it logs a new error";
        }
        Some(Finding {
            source: *source,
            subject: name,
            is_total: self.is_total(key, series, &failure),
            failure,
            count: series.count,
            latest: series.latest,
            is_confirmed,
        })
    }

    /// Returns whether it is another service's failure, a failure of the probe alone, or one that has ended.
    fn is_excused(&self, source: Source, series: &Series) -> bool {
        source.is_inferred() && self.is_upstream_failing && is_relayed(source, &series.failure)
            || source.is_probe() && self.has_served_since(series, series.since)
            || source == Source::Alert && self.relief.explains(series)
    }

    /// Returns whether a series counts.
    pub(crate) fn is_confirmed(&self, key: &Key, series: &Series) -> bool {
        let (source, subject) = key;
        let is_repeated = self.is_examination
            && !source.is_provokable()
            && (source.is_probe() || source.is_check() || *source == Source::Suspended);

        // A proxy's status 503 is how maintenance is announced.
        let may_be_maintenance =
            self.role.is_proxy && source.is_probe() && series.failure.status == Some(503);
        let has_lasted = series.has_lasted(*source)
            && (!may_be_maintenance || series.length() >= PERSISTENCE + MOMENT);
        if !has_lasted && !is_repeated {
            return false;
        }

        // An upstream sees all of its proxy's clients as one, so only the proxy's log shows whether a
        // single client provokes the failures.
        let is_left_to_proxy = (*source, subject)
            == (Source::ErrorRate, &Subject::Whole(Channel::Log))
            && series.clients != Spread::Several
            && self.is_heard(Channel::Proxy);
        let is_agreed = series
            .agreed_at
            .is_some_and(|at| series.latest.since(at) < PERSISTENCE);
        match (source.rule().needs, subject) {
            _ if is_left_to_proxy => false,
            (Needs::Impossible, _) => false,
            (Needs::WorkersStart, _) => self.is_workers(series),
            // The team's check outranks a deviation that Hale has to piece together.
            (Needs::Agreement, _) | (_, Subject::Route(..)) => {
                is_agreed && !self.passes_teams_check
            }
            (_, Subject::Whole(Channel::Proxy)) => is_agreed || *source == Source::Latency,
            _ => true,
        }
    }

    /// Returns whether evidence of another kind agrees with a series now.
    pub(crate) fn has_agreement(&self, (source, subject): &Key, series: &Series) -> bool {
        let shows = |wanted: fn(Source) -> bool, is_wanted: fn(Channel) -> bool| {
            let mut all = self.evidence.of(wanted);
            all.any(|(subject, other)| {
                subject.channel().is_some_and(is_wanted) && other.length() >= MOMENT
            })
        };

        // A proxy also sends errors of its own, so its log alone never blames its upstream.
        let has_error = self.new_error(series).is_some();
        match (source, subject.channel()) {
            // The probe itself may have provoked an error.
            (Source::ChangedAnswer, _) => {
                let mut smaller = self.evidence.of(|source| source == Source::SmallerReplies);
                smaller.any(|(_, other)| other.has_lasted(Source::SmallerReplies))
            }
            (Source::SmallerReplies, Some(Channel::Port(_))) => {
                has_error && !self.is_heard(Channel::Log)
            }
            // A deploy makes some pages smaller, but does not put a short message in place of all.
            (Source::SmallerReplies, Some(Channel::Log))
                if matches!(subject, Subject::Whole(_)) =>
            {
                has_error || self.follows_change(series)
            }
            (Source::SmallerReplies, _) => has_error,
            (_, Some(Channel::Proxy)) => {
                let is_failure = |source| matches!(source, Source::ErrorRate | Source::Failures);
                has_error || shows(is_failure, |channel| channel == Channel::Log)
            }
            _ => has_error || self.follows_change(series),
        }
    }

    /// Returns whether a series began with a start or a change, whatever has happened since.
    pub(crate) fn follows_change(&self, series: &Series) -> bool {
        series.follows_change || follows(series, self.changed_at, PERSISTENCE)
    }

    /// Returns the most telling error that began with a series, and keeps coming.
    fn new_error(&self, series: &Series) -> Option<&Series> {
        self.new_errors().find(|error| {
            let (earlier, later) = (
                series.since.since(error.since),
                error.since.since(series.since),
            );
            earlier < COINCIDENCE && later < PERSISTENCE
        })
    }

    pub(crate) fn new_errors(&self) -> impl Iterator<Item = &Series> {
        let all = self.evidence.of(|source| source == Source::NewError);
        all.map(|(_, series)| series)
            .filter(|error| error.count >= Source::NewError.rule().count)
    }

    /// Returns whether an error is all that a worker can show of a bad start.
    fn is_workers(&self, error: &Series) -> bool {
        self.role.is_worker && follows(error, self.started_at, MOMENT)
    }

    pub(crate) fn is_heard(&self, channel: Channel) -> bool {
        let heard_at = self
            .replies
            .flows
            .get(&channel)
            .and_then(|flow| flow.heard_at);
        heard_at.is_some_and(|at| self.now.since(at) < PERSISTENCE)
    }

    /// Returns whether the clients of a probe's address have been served since a time, and still are.
    pub(crate) fn has_served_since(&self, probe: &Series, since: Timestamp) -> bool {
        self.served_at(probe.port, probe.failure.status.is_some()) > Some(since)
    }

    /// Returns when clients were last served at a port, if they are being served. Only an access log
    /// shows what `has_status`, and only connections show which port works.
    pub(crate) fn served_at(&self, port: Option<u16>, has_status: bool) -> Option<Timestamp> {
        let of = |channel: Channel| {
            let mut series = self
                .evidence
                .iter()
                .filter(|(key, _)| key.1.channel() == Some(channel));
            let is_troubled = series.any(|((source, subject), series)| match (channel, subject) {
                (Channel::Port(_), _) => series.length() >= MOMENT,
                (_, subject) => {
                    *source != Source::SmallerReplies && matches!(subject, Subject::Whole(_))
                }
            });
            let served_at = self.replies.flows.get(&channel)?.served_at?;
            let is_current =
                self.now.since(served_at) < MOMENT && Some(served_at) > self.started_at;
            (is_current && !is_troubled).then_some(served_at)
        };

        // A proxy may answer from its cache, so its log shows nothing here.
        let logged = of(Channel::Log);
        let connected = port.and_then(|port| of(Channel::Port(port)));
        let is_only_port = self.tcp_ports().all(|open| Some(open) == port);
        match (has_status || self.is_heard(Channel::Log), connected) {
            (true, Some(connected)) => logged.map(|logged| logged.min(connected)),
            (true, None) => logged.filter(|_| is_only_port),
            (false, _) => connected,
        }
    }

    fn tcp_ports(&self) -> impl Iterator<Item = u16> {
        let open = self.listeners.open.iter();
        open.filter(|one| matches!(one, Endpoint::Tcp(_)))
            .map(|one| one.port())
    }

    /// Names the probe, and gives its failure the kind that leads to no restart if a restart would
    /// interrupt clients that are still served, lose data or end maintenance.
    fn describe_probe(&self, name: &str, failure: &mut Failure) {
        use FailureKind::{CertificateExpired, PortTaken, Rejected, Timeout};
        failure.message = format!("{name}: {}", failure.message);

        let fails = |port| {
            let mut probes = self.evidence.of(Source::is_probe);
            probes.any(|(_, probe)| probe.port == Some(port))
        };
        let fails_everywhere = !self.passes_a_probe
            && (self.role.port.is_some_and(fails) || self.tcp_ports().all(fails));
        // After a timeout, the service's traffic is measured again before any restart.
        let serves_others =
            self.served_percent > Some(MIN_SERVED_PERCENT) && failure.kind != Timeout;

        let keeps_kind = self.role.is_proxy && failure.status.is_some()
            || matches!(failure.kind, CertificateExpired | PortTaken | Rejected);
        let is_partial = serves_others || !fails_everywhere;
        if !keeps_kind && (self.role.is_store || is_partial || failure.status == Some(503)) {
            failure.kind = FailureKind::WrongAnswer;
        }
    }

    fn is_total(&self, (source, subject): &Key, series: &Series, failure: &Failure) -> bool {
        let served_at = self
            .replies
            .flows
            .values()
            .filter_map(|flow| flow.served_at)
            .max();
        let has_ceased = served_at.is_some_and(|at| self.now.since(at) >= PERSISTENCE);
        let is_whole = match failure.kind {
            _ if source.is_outside() => false,
            // One client can provoke an error status, but not silence.
            FailureKind::SomeRequestsFail => {
                let is_broad = series.clients == Spread::Several || failure.status.is_none();
                let is_connection = matches!(subject.channel(), Some(Channel::Port(_)));
                has_ceased && is_broad && (is_connection || *source == Source::Failures)
            }
            // Only one port may fail.
            FailureKind::WrongAnswer if failure.status.is_none() => has_ceased,
            FailureKind::CertificateExpired
            | FailureKind::NewErrors
            | FailureKind::RequestsSlow
            | FailureKind::Stalled => false,
            _ => true,
        };
        is_whole
            && self.served_percent.is_none_or(|percent| percent == 0)
            && failure.status.is_none_or(|status| status >= 500)
    }
}

/// Returns whether a proxy may only be passing on the failure of its upstream.
pub(crate) fn is_relayed(source: Source, failure: &Failure) -> bool {
    matches!(source, Source::Failures | Source::Latency)
        || failure.kind == FailureKind::Timeout
        || failure.status >= Some(500)
}

/// Returns whether a series began right after an event, which may have been noticed `lag` too late.
fn follows(series: &Series, event: Option<Timestamp>, lag: Duration) -> bool {
    event.is_some_and(|at| series.since.since(at) < COINCIDENCE && at.since(series.since) < lag)
}
