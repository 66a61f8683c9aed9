//! Support for end-to-end tests: the `hale` binary, real servers and waiting for conditions.
//!
//! Every process is stopped when its handle is dropped, even if the test panics.

#![allow(
    clippy::unwrap_used,
    reason = "only tests use it: a failed unwrap is a failed test"
)]

mod auditor;
mod chain;
mod cluster;
mod disk;
mod events;
mod http;
mod member;
mod minio;
mod mysql;
mod network;
mod node;
mod playbook;
mod postgres;
mod process;
mod program;
mod proxy;
mod relay;
mod scene;
mod scratch;
mod servers;
mod service;
mod tampering;
mod wait;
mod webhook;
mod writers;

pub use auditor::Auditor;
pub use chain::Chain;
pub use cluster::{Fleet, SETTLE_TIMEOUT};
pub use disk::Disk;
pub use events::Events;
pub use http::{Client, Response};
pub use member::{Member, Start};
pub use minio::Minio;
pub use mysql::{Mysql, MysqlSession};
pub use network::Network;
pub use node::Node;
pub use playbook::{Playbook, check, command};
pub use postgres::{Cluster, PgError, Session};
pub use process::{Guarded, ProcessOutput, run};
pub use program::{binary, hale, hale_command, repository};
pub use proxy::{Proxy, ProxyMode};
pub use relay::Relay;
pub use scene::{Scene, WAIT_TIMEOUT, library_names};
pub use scratch::{Scratch, free_port};
pub use servers::{Nginx, Redis};
pub use service::Service;
pub use tampering::Tampering;
pub use wait::{pause, skipped, wait_for, wait_until};
pub use webhook::webhook;
pub use writers::{Writers, assert_written};
