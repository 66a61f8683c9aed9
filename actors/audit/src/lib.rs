//! The audit log: signed execution records in a hash chain that an auditor can verify without
//! trusting Hale.
//!
//! [`record`] builds and signs the record of an execution, and [`actor`] delivers it to the ledger
//! exactly once. [`archive`] stores entries on disk and copies sealed segments. [`merkle`] and
//! [`checkpoint`] commit to the whole log in 32 bytes. [`export`], [`verify`] and [`prove`] serve
//! auditors. Signed bytes are never re-encoded.

pub mod abandoned;
pub mod actor;
pub mod checkpoint;
pub mod enrolment;
mod error;
pub mod export;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub mod log;
pub mod merkle;
pub mod prove;
pub mod record;
pub mod recovery;
pub mod removal;
pub mod verify;

pub use error::AuditError;

#[cfg(any(test, fuzzing))]
#[path = "tests/support.rs"]
mod tests_support;
