//! Turns anomalies and events into incidents, and incidents into decisions.
//!
//! [`incident::Correlator`] groups a host's signals, [`describe`] renders them as text, [`embed`]
//! turns the text into a vector, and [`rank`] scores the playbooks against it. [`confidence`]
//! chooses the route, and [`schedule`] decides when to evaluate and when to publish. All of these
//! are pure; only [`actor`] performs I/O.

pub mod actor;
pub mod autonomy;
pub mod catalogue;
pub mod coefficients;
pub mod confidence;
pub mod describe;
pub mod early_stop;
pub mod embed;
mod equivalence;
pub mod evidence;
pub mod external;
pub mod features;
pub mod incident;
pub mod index;
pub mod lexical;
pub mod log_pattern;
pub mod products;
pub mod profiles;
pub mod query;
pub mod rank;
pub mod replay;
pub mod schedule;
pub mod words;
