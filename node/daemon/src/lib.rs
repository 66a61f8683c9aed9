//! The daemon that `hale node` runs. Only the items that the command line needs are public.
//!
//! The modules are layers. Each imports only those listed below it, which `tests/repo/` checks.
//!
//! | module | job |
//! | --- | --- |
//! | `fuzz` | entry points for the fuzz targets |
//! | `daemon` | start-up and shutdown of `hale node` |
//! | `service` | the API's backend: requests from operators and from other nodes |

pub mod daemon;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod service;

#[cfg(test)]
use hale_library as _;
