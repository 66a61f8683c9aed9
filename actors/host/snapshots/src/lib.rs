//! Snapshots of healthy services, how a service differs from them, and what undoes a difference.
//! The callers say which service to read, and when. `hale-facts` has the recorder that does so.
//!
//! The modules are layers. Each imports only those listed below it, which `tests/repo/` checks.
//!
//! | module | job |
//! | --- | --- |
//! | `fuzz` | entry points for the fuzz targets |
//! | `authors` | who else is working on the files that a restore would replace |
//! | `unheld` | changes that may explain an incident, but that no restore undoes |
//! | `settings` | the settings that undoing an edit would take back |
//! | `blame` | ties changes to a fault |
//! | `profile` | compares a service with the same service on other hosts |
//! | `volumes` | finds a service that runs without its volume |
//! | `capture` | reads the current state of a running service |
//! | `adopt` | decides which differences a healthy service has loaded |
//! | `known_good` | the snapshot and its store; scanning, comparing, masking and reverting |
//! | `safety` | the questions that decide whether a restore runs unattended |
//! | `watch` | cheap signs that files have changed |

pub mod adopt;
pub mod authors;
pub mod blame;
pub mod capture;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub mod known_good;
pub mod profile;
pub mod safety;
pub mod settings;
pub mod unheld;
pub mod volumes;
pub mod watch;
