//! The client for the local host. Sensors, playbook steps and guards start programs, query
//! systemd and read the journal only through this crate.
//!
//! A [`Runner`] holds the environment and the limits of child processes. The [`Systemd`] and
//! [`Journal`] clients run their tools with the runner that they are given.
//!
//! The modules are layers. Each imports only those listed below it, which `tests/repo/` checks.
//!
//! | module | job |
//! | --- | --- |
//! | `fuzz` | entry points for the fuzz targets |
//! | `boot` | the current boot, and what ended before the last shutdown |
//! | `manager` | one interface to systemd, container engines, Supervisor and pm2 |
//! | `clients` | connections to PostgreSQL, MySQL and Redis |
//! | `work` | work in progress that a remediation could disrupt |
//! | `cutting` | whom the cut of a log would harm |
//! | `container` | Docker and Podman |
//! | `config_test` | the products' own tests of their configuration |
//! | `owners` | who owns a process or a file |
//! | `belonging` | whether a process, path or peer belongs to a service |
//! | `unit` | why a unit is in its state |
//! | `traffic` | the requests that a service has served, by its connections |
//! | `tool` | the fixed list of read-only commands |
//! | `sockets` | connections with their traffic, from `ss` |
//! | `journal` | the systemd journal |
//! | `systemd` | systemd's units and its bus |
//! | `programs` | installed programs and their versions |
//! | `command` | child processes |
//! | `terminal` | the terminals of logged-in users |
//! | `foreground` | whether a process runs in the foreground of a terminal |
//! | `files` | the contents and holders of directories and files |
//! | `fstab` | the configured mounts |
//! | `proxy_config` | the upstreams in a proxy's configuration |
//! | `http` | HTTP requests and their settings |
//! | `dns` | DNS queries |
//! | `tls` | TLS clients and certificates |
//! | `credentials` | the logins and certificates of checks |
//! | `login` | acting as a local account |
//! | `path` | opening paths that other accounts control |
//! | `account` | the names of accounts and groups |
//! | `proc` | `/proc` and `/sys` |
//! | `tcp` | Hale's own TCP connections |
//! | `linger` | exchanges that continue after their timeout |
//! | `address` | host names and addresses |
//! | `log_lines` | the dated lines of a log file |
//! | `text` | excerpts of what services write |
//! | `time` | timestamps and time spans |
//! | `target` | what a reading is about |
//! | `reading` | blocking reads, and their time limit |
//! | `stop` | requests to stop |
//! | `error` | the error of every read |

pub mod account;
pub mod address;
pub mod belonging;
pub mod boot;
pub mod clients;
pub mod command;
pub mod config_test;
pub mod container;
pub mod credentials;
pub mod cutting;
pub mod dns;
mod error;
pub mod files;
pub mod foreground;
pub mod fstab;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub mod http;
pub mod journal;
pub mod linger;
pub mod log_lines;
mod login;
pub mod manager;
pub mod owners;
pub mod path;
pub mod proc;
pub mod programs;
pub mod proxy_config;
pub mod reading;
pub mod sockets;
pub mod stop;
pub mod systemd;
mod target;
pub mod tcp;
pub mod terminal;
pub mod text;
pub mod time;
pub mod tls;
pub mod tool;
pub mod traffic;
pub mod unit;
pub mod work;

pub use clients::Clients;
pub use command::{Error, Output, Runner};
pub use error::{Optional, ReadError};
pub use journal::Journal;
pub use reading::blocking;
pub use stop::Stop;
pub use systemd::{Properties, Systemd};
pub use target::Target;
