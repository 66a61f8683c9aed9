//! Services, and whether they work: health checks, probes, and what their clients see.
//!
//! The modules are layers. Each imports only those listed below it, which `tests/repo/` checks.
//!
//! | module | job |
//! | --- | --- |
//! | `fuzz` | entry points for the fuzz targets |
//! | `served` | what a service's logs, connections and queues show about its clients |
//! | `monitoring` | the handle through which a node's sensors and facts reach its services |
//! | `health` | health checks and probes |
//! | `pings` | the latest ping of each heartbeat |
//! | `feed` | passes observations to the monitors, and records them |

mod feed;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub mod health;
mod monitoring;
mod pings;
pub mod served;

pub use monitoring::{Coverage, Lines, Monitoring, Service};
pub use pings::Pings;
