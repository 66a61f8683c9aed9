//! What can go wrong before anything is run. What goes wrong in a run is told in its report.

use hale_model::PlaybookName;
use hale_model::canonical::NotCanonical;

/// Why something can't be run.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// There is no such playbook.
    #[error("playbook `{0}` not found; `hale playbook ls` lists the playbooks")]
    UnknownPlaybook(PlaybookName),
    /// There is no such incident, or it is over.
    #[error("no open incident `{0}`; `hale incidents` lists the open incidents")]
    UnknownIncident(String),
    /// A parameter can't be settled.
    #[error(
        "failed to plan `{playbook}`: {why}; set the value with `--param NAME=VALUE`, or see \
         `hale playbook show {playbook}`"
    )]
    Parameters {
        /// Of which playbook.
        playbook: PlaybookName,
        /// Why.
        why: String,
    },
    /// A program that the playbook needs is missing or too old.
    #[error("`{playbook}` cannot run on this host: {why}")]
    Requirements {
        /// The playbook.
        playbook: PlaybookName,
        /// The unmet requirements.
        why: String,
    },
    /// A value has no canonical form.
    #[error("failed to sign the plan of `{playbook}`")]
    NotCanonical {
        /// Of which playbook.
        playbook: PlaybookName,
        /// Why.
        #[source]
        source: NotCanonical,
    },
    /// A plan that is too large to be shown to a human or put on the chain.
    #[error(
        "the plan of `{playbook}` is {bytes} bytes, but the limit is {limit}; shorten its parameters"
    )]
    TooLarge {
        /// Of which playbook.
        playbook: PlaybookName,
        /// How large it is.
        bytes: usize,
        /// How large it may be.
        limit: usize,
    },
    /// Enough waits already.
    #[error("the run queue is full ({0} waiting); `hale leases` shows what is running")]
    Busy(usize),
    /// This incident is being worked on.
    #[error("a run is already handling `{0}`; `hale leases` shows what is running")]
    Underway(String),
}
