//! Decides whether a service works. Each service has one [`Monitor`], a state machine without I/O.
//!
//! Sources only say what they have seen, as an [`Input`]. One [table](Source::rule) says when that
//! counts, and everything that asks about the service reads the resulting [`Report`].
//!
//! | Module | Job |
//! | --- | --- |
//! | `host` | the monitors of one host, and what a proxy's has to do with its upstream's |
//! | `monitor` | takes the inputs of one service |
//! | `judge` | turns the evidence into findings |
//! | `report` | what a monitor publishes |
//! | `replies` | finds the requests that used to work and now fail |
//! | `listeners` | finds the listeners that have had clients and are gone |
//! | `traffic` | compares the requests before and after a deploy |
//! | `relief` | what outdates the reports of outside monitoring |
//! | `flaps` | whether a check that fails again may only flap |
//! | `evidence` | the unbroken series of bad observations |
//! | `usual` | learns what has worked |
//! | `wordings` | learns what is logged while the service works |
//! | `input` | what sources report |
//! | `table` | the rule for each source |
//! | `failure` | the ways in which a service fails |

mod evidence;
mod failure;
mod flaps;
mod host;
mod input;
mod judge;
mod listeners;
mod monitor;
mod relief;
mod replies;
mod report;
mod table;
pub mod traffic;
mod usual;
mod wordings;

pub use failure::{Failure, FailureKind};
pub use host::Monitors;
pub use input::{ABANDONED, Connection, Endpoint, Input, Observation, Request, Role, Seen};
pub use monitor::{Memory, Monitor, Standing};
pub use report::{Checks, Finding, Report};
pub use table::Source;
pub use wordings::wording;
