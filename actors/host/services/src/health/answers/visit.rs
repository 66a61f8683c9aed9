//! Learns the usual answer of one address, or compares a new one with it.

use super::answer::Answer;
use super::ports::{self, Approach};
use super::protocols::{self, Address, Context, Exchange, LOCALHOST, Protocol, Question};
use super::record::{Knowledge, Record, TURNED_AWAY_MISSES};
use super::{Prober, names};
use crate::health::{Failure, FailureKind};
use hale_host::blocking;
use hale_monitor::{Input, Observation, Source, Standing};
use std::sync::Arc;
use std::time::{Duration, Instant};

pub(super) const TIMEOUT: Duration = Duration::from_secs(4);
/// A slower answer is too expensive for a probe, and too close to the timeout.
const MAX_USUAL_TIME: Duration = Duration::from_millis(1500);
/// An address that is slow in this many attempts has no cold cache. It is learned as a costly probe.
const SLOW_ATTEMPTS: u32 = 3;
/// After this time, plain HTTP in place of TLS is taken to be meant.
const DOWNGRADE_DELAY: Duration = Duration::from_hours(1);
/// How many names of the host's sites are tried.
const MAX_TRIED_NAMES: usize = 2;

#[derive(Debug, Clone)]
pub(super) struct Visit {
    pub(super) prober: Prober,
    pub(super) address: Address,
    pub(super) context: Arc<Context>,
}

impl Visit {
    pub(super) fn record<T>(&self, use_it: impl FnOnce(&mut Record) -> T) -> T {
        self.prober
            .with(|state| use_it(state.records.entry(self.address.clone()).or_default()))
    }

    fn is_site(&self) -> bool {
        self.record(|record| record.is_site)
    }

    /// Notes that a request begins or has ended.
    fn note_request(&self) {
        let works = !self.prober.feed.report().is_amiss();
        self.prober.with(|state| {
            state
                .provoked
                .note_request(&self.address, works, Instant::now())
        });
    }

    fn exchange(&self, question: Question, usual: Option<Answer>) -> Exchange {
        self.note_request();

        // A site's check may learn before the service's other addresses are known.
        let context = match self.is_site() {
            true => Arc::new(Context {
                names: self.context.names.clone(),
                ..Context::default()
            }),
            false => Arc::clone(&self.context),
        };
        Exchange {
            address: self.address.clone(),
            question,
            usual,
            context,
        }
    }

    /// Finds a question that the address answers well, if such an attempt is due.
    pub(super) async fn learn(&self, approach: Approach) {
        let now = Instant::now();
        let known = self.record(|record| {
            record.is_due_to_learn(now).then(|| {
                record.asked_at = Some(now);
                record.misses = record.misses.saturating_add(1);
                record.knowledge.clone()
            })
        });

        let question = match (known, approach) {
            (None, _) => return,
            (Some(Knowledge::Unproven(question)), _) | (_, Approach::Ask(question)) => question,
            (_, Approach::Identify(is_tls)) => match Box::pin(self.identify(is_tls)).await {
                Some(question) => question,
                None => return,
            },
        };
        self.record(|record| record.knowledge = Knowledge::Unproven(question.clone()));

        if let Some((question, answer)) = Box::pin(self.choose(question)).await {
            let turns_away = answer.turns_away();
            self.record(|record| {
                let misses = record.misses.max(TURNED_AWAY_MISSES);
                record.is_stale = false;
                record.pass(question, answer, false);
                record.misses = if turns_away { misses } else { 0 };
            });
            self.report();
        }
    }

    async fn identify(&self, is_tls: bool) -> Option<Question> {
        let mut first = Question::new(Protocol::Http, is_tls);
        if let Some(name) = self.context.names.first() {
            first.name.clone_from(name);
        }

        let found = protocols::identify(&self.exchange(first, None)).await;
        self.note_request();
        let found = found.ok()?;
        if found.is_none() {
            self.record(|record| record.knowledge = Knowledge::Foreign);
        }
        found
    }

    /// Returns the names that a question may have, the most telling first.
    fn names(&self, protocol: Protocol) -> Vec<&str> {
        let sites = self
            .context
            .names
            .iter()
            .take(MAX_TRIED_NAMES)
            .map(String::as_str);
        match protocol {
            Protocol::Http => sites.chain([LOCALHOST]).collect(),
            // A server that refuses the root is no resolver, so the other names stay on this host.
            Protocol::Dns => {
                let public = [protocols::UNCACHED_NAME, protocols::ROOT_ZONE];
                let zones = public.into_iter().chain(sites);
                zones.chain([protocols::OWN_VERSION]).collect()
            }
            _ => vec![LOCALHOST],
        }
    }

    /// Tries the names. A page beats an error that blames the request.
    async fn choose(&self, mut question: Question) -> Option<(Question, Answer)> {
        let accepts_slow = self.record(|record| record.misses >= SLOW_ATTEMPTS);
        let mut fallback = None;
        for name in self.names(question.protocol) {
            question.name = name.into();
            let began_at = Instant::now();
            let mut result = self.exchange(question.clone(), None).run(TIMEOUT).await;
            if !question.is_tls && result.as_ref().is_ok_and(|answer| answer.wants_tls) {
                question.is_tls = true;
                result = self.exchange(question.clone(), None).run(TIMEOUT).await;
            }

            let is_slow = began_at.elapsed() > MAX_USUAL_TIME;
            match result {
                Ok(mut answer) if is_slow && accepts_slow && answer.client_error().is_none() => {
                    answer.is_costly = true;
                    return Some((question, answer));
                }
                _ if is_slow => return None,
                Ok(answer) if answer.client_error().is_none() || answer.turns_away() => {
                    return Some((question, answer));
                }
                Ok(answer) => fallback = Some((question.clone(), answer)),
                Err(_) => {}
            }
        }
        fallback
    }

    /// Asks the learned question, and records the result.
    pub(super) async fn ask(&self, timeout: Duration) {
        let known = self.record(|record| {
            let (question, usual) = record.proven()?;
            Some((question.clone(), usual.clone()))
        });
        let Some((mut question, usual)) = known else {
            return;
        };

        let began_at = Instant::now();
        let exchange = self.exchange(question.clone(), Some(usual.clone()));
        let mut result = exchange.run(timeout).await;
        let took = began_at.elapsed();
        if let Some(switched) = Box::pin(self.try_switch(&exchange, &result, timeout)).await {
            question.is_tls = !question.is_tls;
            result = Ok(switched);
        }

        let is_refused = result
            .as_ref()
            .is_ok_and(|answer| answer.client_error().is_some());
        let is_site = self.is_site() && (!is_refused || is_configured(&question.name).await);

        // A web server may drop the requests for a site that has been removed on purpose.
        let is_dropped = result.as_ref().is_err_and(|failure| {
            use FailureKind::{Handshake, NotHttp, Reset};
            question.protocol == Protocol::Http
                && matches!(failure.kind, Handshake | NotHttp | Reset)
        });
        let source = match is_dropped && !is_configured(&question.name).await {
            true => Source::ChangedAnswer,
            false => Source::Probe,
        };
        let judged = result.map_err(|failure| (source, failure));
        let judged = judged.and_then(|answer| match answer.compare(&usual, is_site) {
            Some(difference) if !answer.turns_away() => Err(difference),
            // One slow page must not end the regular probes.
            _ => Ok(Answer {
                is_costly: (answer.is_costly || took > MAX_USUAL_TIME) && usual.is_costly,
                ..answer
            }),
        });

        let is_in_fault = self.prober.feed.report().fault().is_some();
        let now = Instant::now();
        self.note_request();
        self.record(|record| {
            (record.asked_at, record.is_stale) = (Some(now), false);
            match judged {
                Ok(answer) => record.pass(question, answer, is_in_fault),
                Err((source, failure)) => record.differ(source, failure, now),
            }
        });
        self.report();
    }

    /// Gives the monitor the latest result, and learns again if that has become the norm.
    fn report(&self) {
        let (earlier, subject, trouble) = self.record(|record| {
            let question = record.proven().map(|(question, _)| question);
            let subject = question.map(|question| question.at(&self.address));
            let earlier = std::mem::replace(&mut record.subject, subject.clone());
            (earlier, subject, record.trouble.clone())
        });
        if let Some(earlier) = earlier.filter(|earlier| Some(earlier) != subject.as_ref()) {
            self.prober.withdraw(earlier);
        }
        let Some(subject) = subject else {
            return;
        };

        let (source, failure) = trouble.map(|one| (one.source, one.failure)).unzip();
        let observation = Observation {
            port: self.address.port(),
            ..Observation::new(source.unwrap_or(Source::Probe), &subject, failure)
        };
        if self.prober.feed.take(Input::Observed(observation)) == Standing::Usual {
            self.record(Record::forget);
            self.prober.withdraw(subject);
        }
    }

    /// Returns the answer with TLS in place of plain HTTP, or the reverse, if the server has switched.
    async fn try_switch(
        &self,
        exchange: &Exchange,
        result: &Result<Answer, Failure>,
        timeout: Duration,
    ) -> Option<Answer> {
        use FailureKind::{Handshake, NotHttp, Reset};
        let is_misunderstood = match result {
            Ok(answer) => answer.wants_tls,
            Err(failure) => matches!(failure.kind, Handshake | NotHttp | Reset),
        };

        // The clients of these ports do not follow a switch.
        let is_free = |port: &u16| *port != 80 && !ports::is_for_tls(*port);
        self.address.port().filter(is_free)?;
        (is_misunderstood && exchange.question.protocol == Protocol::Http).then_some(())?;

        // A server may fall back to plain HTTP because it lacks its certificate.
        let is_due = self.record(|record| {
            let has_lasted = record
                .trouble
                .iter()
                .any(|t| t.since.elapsed() >= DOWNGRADE_DELAY);
            (has_lasted || !exchange.question.is_tls)
                && !std::mem::replace(&mut record.has_tried_switch, true)
        });
        is_due.then_some(())?;

        let mut switched = exchange.clone();
        switched.question.is_tls = !exchange.question.is_tls;
        switched.run(timeout).await.ok()
    }
}

/// Returns whether a site of this name has not been removed from the web server's configuration.
async fn is_configured(name: &str) -> bool {
    let wanted = name.to_owned();
    name == LOCALHOST || blocking(move || names::exists(&wanted)).await == Ok(true)
}
