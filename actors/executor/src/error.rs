//! Errors that prevent a run from starting. Failures during a run appear in its report.

use hale_model::PlaybookName;
use hale_model::canonical::NotCanonical;

/// The reason why a run cannot start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The playbook does not exist.
    #[error("playbook `{0}` not found; `hale playbook ls` lists the playbooks")]
    UnknownPlaybook(PlaybookName),
    /// The incident does not exist or is no longer open.
    #[error("no open incident `{0}`; `hale incidents` lists the open incidents")]
    UnknownIncident(String),
    /// A parameter cannot be resolved.
    #[error(
        "failed to plan `{playbook}`: {why}; set the value with `--param NAME=VALUE`, or see \
         `hale playbook show {playbook}`"
    )]
    Parameters {
        /// The playbook.
        playbook: PlaybookName,
        /// The cause.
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
        /// The playbook.
        playbook: PlaybookName,
        /// The cause.
        #[source]
        source: NotCanonical,
    },
    /// The plan is too large for an approval request or the audit log.
    #[error(
        "the plan of `{playbook}` is {bytes} bytes, but the limit is {limit}; shorten its parameters"
    )]
    TooLarge {
        /// The playbook.
        playbook: PlaybookName,
        /// The plan's size.
        bytes: usize,
        /// The maximum size in bytes.
        limit: usize,
    },
    /// The run queue is full.
    #[error("the run queue is full ({0} waiting); `hale leases` shows what is running")]
    Busy(usize),
    /// The incident already has a run.
    #[error("a run is already handling `{0}`; `hale leases` shows what is running")]
    Underway(String),
    /// An equal proposal awaits an answer.
    #[error("the same run is already proposed; `hale approve {0}` approves it")]
    AlreadyProposed(hale_model::ApprovalId),
    /// The host has reached its limit of proposals.
    #[error("this host has {0} pending proposals, which is the limit; `hale approve` lists them")]
    TooManyProposals(usize),
}
