//! What a monitor publishes about its service.

use crate::failure::{Failure, FailureKind};
use crate::table::{PERSISTENCE, Source};
use hale_model::Timestamp;
use hale_model::diagnosis::Verdict;

/// Something that is wrong with a service, or may be.
#[derive(Debug, Clone, PartialEq)]
pub struct Finding {
    /// The kind of evidence.
    pub source: Source,
    /// The name of the check, probe or unit. It is empty for what clients show.
    pub subject: String,
    /// How it fails.
    pub failure: Failure,
    /// The bad observations in a row.
    pub count: u32,
    /// When the latest one began.
    pub latest: Timestamp,
    /// Whether it counts. Until then it only casts doubt.
    pub is_confirmed: bool,
    /// Whether no client is served, and not because of a refusal that someone may have set.
    pub is_total: bool,
}

impl Finding {
    /// Returns whether a service that is still starting would not fail in this way. `is_proxy` is
    /// false for a container, which may have a proxy of its own in front of what is starting.
    pub fn rules_out_start(&self, is_proxy: bool) -> bool {
        match (self.source, self.failure.status) {
            (Source::Runtime | Source::Stopped, _) => true,
            (_, Some(502 | 504)) => is_proxy,
            (_, Some(status)) => status != 503,
            (_, None) => self.failure.kind == FailureKind::WrongBody,
        }
    }
}

/// The state of a service's checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Checks {
    /// When one failed, if its latest result is a failure.
    pub failing_at: Option<Timestamp>,
    /// When they last passed, if they did since the node started. While some fail, only those count.
    pub passed_at: Option<Timestamp>,
    /// How long their failure must last to be more than a flap, if it has soon followed a recovery.
    pub may_flap_until: Option<Timestamp>,
}

/// The evidence about a service at one time.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Report {
    /// The confirmed findings and then the others, each in the order of their sources.
    pub findings: Vec<Finding>,
    /// The state of its checks, if it has any. A failure of its clients counts as one.
    pub checks: Option<Checks>,
    /// When any check last passed.
    pub passed_at: Option<Timestamp>,
    /// When a check last passed after a failure.
    pub recovered_at: Option<Timestamp>,
    /// When it last started or recovered, or a repair began.
    pub relieved_at: Option<Timestamp>,
    /// Whether its runtime has reported that it runs.
    pub is_running: bool,
    /// When it last served a client.
    pub served_at: Option<Timestamp>,
    /// The percentage of the latest requests that were served, if an access log shows any.
    pub served_percent: Option<u8>,
    /// Whether it failed its clients until a moment ago. A verification must see that end.
    pub has_just_recovered: bool,
    /// Whether its process fails its probes, and has not passed any yet.
    pub awaits_first_answer: bool,
    /// Whether it is a proxy whose errors are its own pages: its upstream logs no such request.
    pub answers_itself: bool,
    /// The most telling of the errors that it did not log while it worked. It is not redacted.
    pub new_error: Option<String>,
}

impl Report {
    /// Returns the first confirmed finding.
    pub fn fault(&self) -> Option<&Finding> {
        self.findings.first().filter(|finding| finding.is_confirmed)
    }

    /// Returns the first confirmed finding that neither the runtime nor a check has reported.
    pub fn fault_of_clients(&self) -> Option<&Finding> {
        let mut inferred = self.findings.iter().filter(|one| one.source.is_inferred());
        inferred.find(|finding| finding.is_confirmed)
    }

    /// Returns the fault, if only the team's outside monitoring shows one.
    pub fn outside_fault(&self) -> Option<&Finding> {
        self.fault().filter(|fault| fault.source.is_outside())
    }

    /// Returns whether its runtime or a health check has just reported a failure.
    pub fn is_down(&self) -> bool {
        self.findings
            .iter()
            .any(|one| one.source.explains_clients())
    }

    /// Returns whether it fails or may, so that its state must not be taken for a good one.
    pub fn is_amiss(&self) -> bool {
        self.findings
            .iter()
            .any(|one| one.source != Source::Stopped)
    }

    /// Returns whether it has clients, and has served none of them lately.
    pub fn has_ceased_to_serve(&self, now: Timestamp) -> bool {
        self.served_at
            .is_some_and(|at| now.since(at) >= PERSISTENCE)
    }

    /// Returns whether it works. Only the clients after `since` count as served.
    pub fn verdict(&self, since: Timestamp) -> Verdict {
        let Some(finding) = self
            .findings
            .iter()
            .find(|one| one.source != Source::Warning)
        else {
            return match self.served_at > Some(since) {
                true => Verdict::Serves,
                false => Verdict::Works,
            };
        };

        let why = finding.failure.message.clone();
        match finding.source {
            _ if !finding.is_confirmed => Verdict::Doubtful(why),
            Source::Transition => Verdict::Doubtful(why),
            Source::Stopped => Verdict::Removed(why),
            _ => Verdict::Fails(why),
        }
    }
}
