//! The client for the local host. Sensors, playbook steps and guards start programs, query
//! systemd and read the journal only through this crate.
//!
//! A [`Runner`] holds the environment and the limits of child processes. The [`Systemd`] and
//! [`Journal`] clients run their tools with the runner that they are given.

pub mod account;
pub mod address;
pub mod belonging;
pub mod boot;
pub mod clients;
pub mod command;
pub mod config_test;
pub mod connections;
pub mod container;
pub mod credentials;
pub mod cutting;
pub mod dns;
mod error;
pub mod facts;
pub mod files;
pub mod foreground;
mod fstab;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub mod health;
pub mod http;
pub mod journal;
pub mod known_good;
pub mod linger;
mod log_lines;
mod login;
pub mod manager;
pub mod owners;
pub mod path;
pub mod proc;
pub mod programs;
pub mod proxy_config;
pub mod reading;
pub mod release;
pub mod served;
pub mod sockets;
pub mod startup;
pub mod stop;
pub mod systemd;
mod target;
pub mod tcp;
pub mod terminal;
pub(crate) mod text;
pub(crate) mod time;
pub mod tls;
pub mod tool;
pub mod traffic;
pub mod unit;
pub mod verdict;
pub mod work;

pub use clients::Clients;
pub use command::{Error, Output, Runner};
pub use error::{Optional, ReadError};
pub use journal::Journal;
pub(crate) use reading::blocking;
pub use stop::Stop;
pub use systemd::{Properties, Systemd};
pub use target::Target;
