//! The daemon that `hale node` runs. Only the items that the command line needs are public.
//!
//! The modules are layers. Each imports only those listed below it, which `tests/repo/` checks.
//!
//! | module | job |
//! | --- | --- |
//! | `fuzz` | entry points for the fuzz targets |
//! | `daemon` | start-up and shutdown of `hale node` |
//! | `service` | the API's backend: requests from operators and from other nodes |
//! | `pipeline` | the five actors, their order and their supervision |
//! | `audit` | archiving, pruning and outside witnesses |
//! | `library` | built-in and custom playbooks |
//! | `cluster` | gossip, joining, leaving, Raft transport and backups |
//! | `storage` | the data directory and the local store |
//! | `config` | the configuration file |
//! | `support` | the clock, logging, TLS set-up and terminal text |

pub mod audit;
pub mod cluster;
pub mod config;
pub mod daemon;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub mod library;
pub mod pipeline;
mod service;
pub mod storage;
pub mod support;
