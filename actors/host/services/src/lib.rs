//! Services, and whether they work: health checks, probes, and what their clients see.
//!
//! The modules are layers. Each imports only those listed below it, which `tests/repo/` checks.
//!
//! | module | job |
//! | --- | --- |
//! | `fuzz` | entry points for the fuzz targets |
//! | `served` | what a service's logs, connections and queues show about its clients |
//! | `health` | health checks and probes |

#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub mod health;
pub mod served;
