//! Facts about a service and its host, and the decisions that need them.
//!
//! The modules are layers. Each imports only those listed below it, which `tests/repo/` checks.
//!
//! | module | job |
//! | --- | --- |
//! | `fuzz` | entry points for the fuzz targets |
//! | `release` | what a deploy needs to know before its steps, and after them |
//! | `verdict` | whether a service works, for a person who is paged |
//! | `recorder` | decides when a service's snapshot is taken |
//! | `schemas` | the schemas of an SQL server |
//! | `role` | a database's role in replication |
//! | `connections` | where services listen and what they connect to |
//! | `boot_hazard` | why a service may be meant to stay down after a reboot |
//! | `pause` | whether a service has paused on purpose |
//! | `facts` | the facts, each of which is read at most once and may use the others |
//! | `startup` | whether a service is starting |

pub mod boot_hazard;
pub mod connections;
pub mod facts;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub mod pause;
pub mod recorder;
pub mod release;
pub mod role;
pub mod schemas;
pub mod startup;
pub mod verdict;
