//! The `hale` binary: the node, the operator's commands and the demo.
//!
//! It is a library so that its parsers can be fuzzed; `main.rs` only calls [`main`].
//!
//! The modules are layers. Each imports only those listed below it, which `tests/tidy.rs` checks.
//!
//! | module | job |
//! | --- | --- |
//! | `fuzz` | entry points for the fuzz targets |
//! | `cli` | arguments, the API client and output for operators |
//! | `demo` | `hale demo` |
//! | `offline` | backtests and replays of recorded data |
//! | `daemon` | start-up and shutdown of `hale node` |
//! | `service` | the API's backend: requests from operators and from other nodes |
//! | `pipeline` | the five actors, their order and their supervision |
//! | `audit` | archiving, pruning and outside witnesses |
//! | `library` | built-in and custom playbooks |
//! | `cluster` | gossip, joining, leaving, Raft transport and backups |
//! | `storage` | the data directory and the local store |
//! | `config` | the configuration file |
//! | `support` | the clock, logging, TLS set-up and terminal text |

mod audit;
mod cli;
mod cluster;
mod config;
mod daemon;
mod demo;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod library;
mod offline;
mod pipeline;
mod service;
mod storage;
mod support;

pub use cli::entry::main;
