//! Judges replies by one rule: a request that worked for this client now fails.
//!
//! A line of an access log and a closed connection are both a [`Reply`]. Scanners, spammers and
//! guessers ask for what has never worked for them, so they show nothing.

mod rates;
mod reply;

use crate::evidence::{Evidence, Key, Spread, Subject};
use crate::failure::{Failure, FailureKind};
use crate::table::{MOMENT, Source};
use crate::traffic::Tally;
use crate::usual::{Channel, Habit, Topic, Usual};
use hale_model::Timestamp;
use rates::Rate;
pub(crate) use reply::{Outcome, Reply};
use std::collections::BTreeMap;

const MAX_CHANNELS: usize = 34;
/// The other clients that must be served before one is taken for a crawler. A load balancer's
/// address and a monitor's would otherwise be enough.
const MIN_OTHER_CLIENTS: usize = 2;

/// What is known of one channel.
#[derive(Debug, Clone, Default)]
pub(crate) struct Flow {
    /// Its latest reply of any kind, and the latest one that was as good as usual.
    pub(crate) heard_at: Option<Timestamp>,
    pub(crate) served_at: Option<Timestamp>,
    has_durations: bool,
    /// The last few clients that were served, the latest first.
    clients: Vec<(u32, Timestamp)>,
    errors: Rate,
    delays: Rate,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Replies {
    pub(crate) flows: BTreeMap<Channel, Flow>,
}

/// What judging a reply changes.
pub(crate) struct Records<'a> {
    pub(crate) usual: &'a mut Usual,
    pub(crate) evidence: &'a mut Evidence,
    /// The replies to requests that have worked before.
    pub(crate) tally: &'a mut Tally,
}

impl Replies {
    /// Returns whether a web server logs its requests without their durations.
    pub(crate) fn lacks_durations(&self) -> bool {
        let log = self.flows.get(&Channel::Log);
        log.is_some_and(|log| !log.has_durations)
    }

    pub(crate) fn take(&mut self, now: Timestamp, reply: &Reply, records: &mut Records<'_>) {
        // At the limit, a new channel replaces the one that has been silent for longest.
        if self.flows.len() >= MAX_CHANNELS && !self.flows.contains_key(&reply.channel) {
            let idlest = self.flows.iter().min_by_key(|(_, flow)| flow.heard_at);
            let idlest = idlest.map(|(channel, _)| *channel);
            self.flows.retain(|channel, _| Some(*channel) != idlest);
        }

        let flow = self.flows.entry(reply.channel).or_default();
        flow.heard_at = Some(now);
        flow.has_durations |= reply.seconds.is_some();

        // Speed is compared with the route's habit, but size with what this client usually gets.
        let route = records.usual.get(reply.route_topic()).copied();
        let own = records.usual.get(reply.client_topic()).copied();
        let is_slow = route.is_some_and(|route| reply.is_slower_than(&route));
        let is_smaller = own.is_some_and(|own| reply.is_smaller_than(&own));
        if let Some(route) = route {
            flow.count(now, reply, &route, [is_slow, is_smaller], records);
        }

        let kind = Subject::Route(reply.channel, reply.kind(own.as_ref()));
        match reply.outcome {
            Outcome::Answered => {
                flow.succeed(now, reply, &kind, [is_slow, is_smaller], records);
                if is_smaller {
                    note_smaller(now, reply, kind, records);
                }

                let whole = Subject::Whole(reply.channel);
                match own.is_some_and(|own| is_smaller && reply.is_stub(&own)) {
                    true => note_smaller(now, reply, whole, records),
                    false => drop(records.evidence.end(Source::SmallerReplies, whole)),
                }
            }
            // What has never worked for this client, or often fails, is no regression.
            Outcome::Neutral => {}
            _ if own.is_none() || [own, route].iter().flatten().any(Habit::often_fails) => {}
            Outcome::Challenged => note_smaller(now, reply, kind, records),
            Outcome::Failed | Outcome::Refused => fail(now, reply, kind, records),
        }
    }

    /// Forgets the shares of bad requests, because something else accounts for them.
    pub(crate) fn excuse(&mut self) {
        for flow in self.flows.values_mut() {
            flow.errors.reset();
            flow.delays.reset();
        }
    }

    /// Ends a poll. `usual_share` gives a channel's share of server errors while it works.
    pub(crate) fn judge_rates(
        &mut self,
        now: Timestamp,
        usual_share: impl Fn(Channel) -> f64,
        evidence: &mut Evidence,
    ) {
        for (channel, flow) in &mut self.flows {
            let max_errors = 0.05 + 2.0 * usual_share(*channel).min(0.2);
            let whole = |source| (source, Subject::Whole(*channel));
            flow.errors
                .judge(now, whole(Source::ErrorRate), max_errors, evidence);
            flow.delays
                .judge(now, whole(Source::Latency), 0.5, evidence);
        }
    }
}

impl Flow {
    /// Counts a reply on a route that has worked.
    fn count(
        &mut self,
        now: Timestamp,
        reply: &Reply,
        route: &Habit,
        [is_slow, is_smaller]: [bool; 2],
        records: &mut Records<'_>,
    ) {
        // The failure depends on what one client asks if others are served meanwhile.
        let is_other = |client, at| client != reply.client && now.since(at) < MOMENT;
        let others = self.clients.iter().filter(|(id, at)| is_other(*id, *at));
        let is_singled_out =
            is_other(route.client, route.seen_at) || others.count() >= MIN_OTHER_CLIENTS;

        let is_error = reply.status >= Some(500);
        self.errors.count(now, reply, is_error, is_singled_out);
        if reply.seconds.is_some() {
            let is_impatient = is_singled_out && reply.outcome == Outcome::Failed;
            self.delays
                .count(now, reply, is_slow && !is_error, is_impatient);
        }

        let is_altered =
            matches!(reply.status, Some(403 | 404)) || is_smaller && reply.is_stub(route);
        let provoker = Some(reply.client.into()).filter(|_| is_error && is_singled_out);
        records
            .tally
            .record(is_error, provoker, is_altered, reply.seconds);
    }

    fn succeed(
        &mut self,
        now: Timestamp,
        reply: &Reply,
        kind: &Subject,
        [is_slow, is_smaller]: [bool; 2],
        records: &mut Records<'_>,
    ) {
        for source in [Source::Failures, Source::Refusals] {
            records.evidence.end(source, Subject::Whole(reply.channel));
            records.evidence.end(source, kind.clone());
        }

        // An unusual size or duration must not move the averages that replies are judged by.
        for topic in [reply.route_topic(), reply.client_topic()] {
            let habit = records.usual.entry(topic);
            habit.succeed(now);
            habit.client = reply.client;
            if !is_smaller {
                habit.measure(reply.bytes, reply.seconds.filter(|_| !is_slow));
            }
        }

        self.clients.retain(|(client, _)| *client != reply.client);
        self.clients.truncate(MIN_OTHER_CLIENTS);
        self.clients.insert(0, (reply.client, now));

        // A connection shows no status, so only a regular client's usual exchange counts as served.
        // A short message in place of a page may be an error with status 200.
        let own = records.usual.get(reply.client_topic());
        let is_usual = !is_smaller && own.is_some_and(Habit::is_established);
        if !is_smaller {
            records.evidence.end(Source::SmallerReplies, kind.clone());
        }
        let is_stub = is_smaller && own.is_some_and(|own| reply.is_stub(own));
        if is_usual || reply.status.is_some() && !is_stub {
            self.served_at = Some(now);
        }
    }
}

/// Learns from a reply that was logged before Hale began to read. It is usual by definition.
pub(crate) fn learn(reply: &Reply, usual: &mut Usual, tally: &mut Tally) {
    if usual.get(reply.route_topic()).is_some() {
        let is_denied = matches!(reply.status, Some(403 | 404));
        tally.record(reply.status >= Some(500), None, is_denied, reply.seconds);
    }

    for topic in [reply.route_topic(), reply.client_topic()] {
        match (reply.outcome, usual.get_mut(topic)) {
            (Outcome::Answered, _) => {
                let habit = usual.entry(topic);
                habit.succeed(Timestamp::default());
                habit.measure(reply.bytes, reply.seconds);
            }
            (Outcome::Failed | Outcome::Refused, Some(habit)) => habit.has_failed = true,
            _ => {}
        }
    }
}

fn fail(now: Timestamp, reply: &Reply, kind: Subject, records: &mut Records<'_>) {
    for topic in [reply.route_topic(), reply.client_topic()] {
        if let Some(habit) = records.usual.get_mut(topic) {
            habit.has_failed = true;
        }
    }

    let source = match reply.outcome {
        Outcome::Refused => Source::Refusals,
        _ => Source::Failures,
    };
    note(
        now,
        reply,
        (source, Subject::Whole(reply.channel)),
        records.evidence,
    );
    note(now, reply, (source, kind), records.evidence);
}

/// Notes a reply that may be a failure. That is weak evidence, so it must come at its client's usual rate.
fn note_smaller(now: Timestamp, reply: &Reply, subject: Subject, records: &mut Records<'_>) {
    let key = (Source::SmallerReplies, subject);
    note(now, reply, key.clone(), records.evidence);

    let own = records.usual.get(reply.client_topic());
    if let Some((series, own)) = records.evidence.get_mut(&key).zip(own) {
        series.usual_interval = series.usual_interval.or(own.interval);
    }
}

/// Adds a reply to a series.
fn note(now: Timestamp, reply: &Reply, key: Key, evidence: &mut Evidence) {
    let what = match (&key.1, reply.channel) {
        (_, Channel::Port(port)) => format!("its regular clients on port {port}"),
        (Subject::Route(..), _) => "the requests for a path that used to work".into(),
        _ => "all requests that used to work".into(),
    };
    let how = match (reply.outcome, reply.status) {
        (Outcome::Answered, _) => "get far less than usual".into(),
        (_, Some(status)) => format!("end with HTTP status {status}"),
        (_, None) => "get no reply".to_owned(),
    };

    let failure = Failure {
        status: reply.status.filter(|_| reply.outcome != Outcome::Answered),
        ..Failure::new(FailureKind::SomeRequestsFail, format!("{what} {how}"))
    };

    if let Some(series) = evidence.add(now, key, failure) {
        series.clients.add(Spread::One(reply.client));
        series.routes.add(Spread::One(reply.route));
    }
}

/// Forgets what a series is about, so that the present replies become the norm.
pub(crate) fn accept(subject: &Subject, usual: &mut Usual) {
    usual.forget(|topic, habit| match (subject, topic) {
        (Subject::Whole(of), Topic::Client(channel, ..)) => *of == channel,
        (Subject::Route(of, kind), Topic::Client(channel, route, _)) => {
            *of == channel && *kind == reply::kind(channel, route, Some(habit))
        }
        _ => false,
    });
}
