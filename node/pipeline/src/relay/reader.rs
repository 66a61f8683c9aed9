//! Runs the reader of an upstream while it is configured and this node holds its lease.

use super::lease::{Candidate, HOLDER_TERM, RENEWAL_INTERVAL};
use super::workloads;
use crate::Dependencies;
use hale_consensus::ledger::RULES_WITH_SIGNALS;
use hale_consensus::{Consensus, Ledger};
use hale_model::ledger::{Answer, Command, LedgerError};
use hale_model::port::{Later, Port, port};
use hale_model::signal::{Resume, Signal, SignalChange, SignalState, Update, Upstream};
use hale_support::now;
use hale_telemetry::TelemetryConfig;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// The interval at which a waiting node looks at the lease, and a failed renewal is repeated.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

type Commit = Port<Update, Result<(), String>>;

/// Runs until it is aborted. `section` returns the upstream's configuration.
pub(super) async fn run<C: Clone + PartialEq>(
    deps: Dependencies,
    upstream: Upstream,
    section: fn(&TelemetryConfig) -> Option<C>,
    read: fn(C, Resume, Commit) -> Later<()>,
) {
    let mut config = deps.config.subscribe();
    let lease = Lease {
        consensus: deps.consensus,
        upstream,
    };
    loop {
        let current = section(&config.borrow_and_update().telemetry);
        let settings = current.clone();
        let reading = async {
            let Some(settings) = settings else {
                lease.release().await;
                return std::future::pending().await;
            };
            loop {
                let (deadline, resume) = lease.acquire().await;
                tracing::info!(upstream = upstream.as_str(), "reading for the cluster");
                tokio::select! {
                    () = read(settings.clone(), resume, lease.commit()) => {}
                    () = lease.keep(deadline) => {}
                }
                tracing::warn!(
                    upstream = upstream.as_str(),
                    "lost the lease; stopped reading"
                );
            }
        };
        let changed = async {
            while config.changed().await.is_ok() {
                if section(&config.borrow().telemetry) != current {
                    return true;
                }
            }
            false
        };
        let goes_on = tokio::select! {
            has_changed = changed => has_changed,
            () = reading => false,
        };
        if !goes_on {
            return;
        }
    }
}

#[derive(Clone)]
struct Lease {
    consensus: Arc<Consensus>,
    upstream: Upstream,
}

impl Lease {
    async fn propose(&self, change: SignalChange) -> Result<Answer, LedgerError> {
        let node = self.consensus.node();
        self.consensus
            .propose(Command::Signals { node, change })
            .await
    }

    async fn claim(&self, generation: u64) -> Result<Answer, LedgerError> {
        let (upstream, at) = (self.upstream, now());
        self.propose(SignalChange::Claim {
            upstream,
            generation,
            at,
        })
        .await
    }

    /// Waits for the lease. Returns when it ends, and where reading resumes.
    async fn acquire(&self) -> (Instant, Resume) {
        let (mut candidate, me) = (Candidate::default(), self.consensus.node());
        loop {
            let asked_at = Instant::now();
            let generation = self.consensus.read_stale(|l| {
                let reader = l.feed(self.upstream).map(|feed| &feed.reader);
                let is_free =
                    reader.is_none_or(|r| candidate.may_claim(asked_at.into_std(), me, r));
                (is_free && l.rules() >= RULES_WITH_SIGNALS)
                    .then(|| reader.map_or(0, |r| r.generation))
            });
            if let Some(generation) = generation
                && let Ok(Answer::Done { .. }) = self.claim(generation).await
                && let Ok(resume) = self.consensus.read(|l| self.resume(l)).await
            {
                return (asked_at + HOLDER_TERM, resume);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn resume(&self, ledger: &Ledger) -> Resume {
        let Some(feed) = ledger.feed(self.upstream) else {
            return Resume::default();
        };
        let signals = feed.signals.values().map(|routed| &routed.signal);
        let firing = signals.filter(|signal| signal.state == SignalState::Firing);
        Resume {
            cursor: feed.reader.cursor.clone(),
            firing: firing.map(|signal| signal.key.clone()).collect(),
        }
    }

    /// Renews the lease, and returns once it is lost.
    async fn keep(&self, mut deadline: Instant) {
        let mut delay = RENEWAL_INTERVAL;
        loop {
            let asked_at = Instant::now() + delay;
            let renewal = async {
                sleep(delay).await;
                // No granted lease has generation 0, so this cannot take it back from a successor.
                self.claim(0).await
            };
            (deadline, delay) = match timeout_at(deadline, renewal).await {
                Ok(Ok(Answer::Done { .. })) => (asked_at + HOLDER_TERM, RENEWAL_INTERVAL),
                Ok(Err(_)) => (deadline, POLL_INTERVAL),
                Ok(Ok(_)) | Err(_) => return,
            };
        }
    }

    /// Gives up the lease if this node holds it. If that fails, it expires.
    async fn release(&self) {
        let holder = |l: &Ledger| l.feed(self.upstream)?.reader.holder;
        if self.consensus.read_stale(holder) == Some(self.consensus.node())
            && let Err(error) = self.propose(SignalChange::Release(self.upstream)).await
        {
            tracing::debug!(%error, "failed to release a reader's lease");
        }
    }

    fn commit(&self) -> Commit {
        let lease = self.clone();
        port(move |update| lease.clone().store(update))
    }

    async fn store(self, mut update: Update) -> Result<(), String> {
        update.signals.iter_mut().for_each(Signal::sanitize);
        if self.upstream == Upstream::Kubernetes {
            let own = Vec::from_iter(self.consensus.read_stale(workloads::reader));
            for signal in update.signals.iter_mut().filter(|s| s.hosts.is_empty()) {
                signal.hosts.clone_from(&own);
            }
        }
        self.consensus.read_stale(|ledger| {
            let of_signals = update.signals.iter_mut().map(|s| &mut s.hosts);
            let all = of_signals.chain(update.samples.iter_mut().map(|s| &mut s.hosts));
            all.for_each(|names| ledger.resolve_host(names));
        });
        let count = update.samples.len();
        update.samples.iter_mut().for_each(|s| s.series.redact());
        update.samples.retain(|s| s.series.is_within_limits());
        update.dropped += (count - update.samples.len()) as u64;
        let (upstream, at) = (self.upstream, now());
        match self
            .propose(SignalChange::Store {
                upstream,
                at,
                update,
            })
            .await
        {
            Ok(Answer::Refused(refusal)) => Err(refusal.to_string()),
            Ok(_) => Ok(()),
            Err(error) => Err(error.to_string()),
        }
    }
}
