//! The audit log: signed records in a Merkle tree that an auditor can verify without trusting Hale.
//! `docs/audit-format.md` specifies its formats and checks.
//!
//! | modules | job |
//! | --- | --- |
//! | [`record`], [`actor`] | build and sign a run's record, and deliver it to the ledger once |
//! | [`log`], [`archive`] | store entries locally, and in S3 or another directory |
//! | [`merkle`], [`note`], [`voters`], [`trust`] | the tree, its checkpoints, and who cosigns them |
//! | [`export`], [`prove`], [`verify`] | the files for auditors, and their verifier |
//! | [`stats`], [`reports`] | statistics and compliance reports |

pub mod abandoned;
pub mod actor;
pub mod archive;
pub mod checkpoint;
pub mod claims;
pub mod enrolment;
mod error;
pub mod export;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub mod log;
pub mod merkle;
pub mod note;
pub mod prove;
pub mod record;
pub mod recovery;
pub mod removal;
pub mod reports;
pub mod stats;
pub mod trust;
pub mod verify;
pub mod voters;

pub use error::AuditError;

#[cfg(any(test, fuzzing))]
#[path = "tests/support.rs"]
mod tests_support;
