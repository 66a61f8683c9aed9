//! Reads what the clients of a service receive, although its checks pass or it has none.
//!
//! A [`Watch`] reads the service's access logs, closed connections, listeners and errors and, for a
//! worker, its input and its queues. It judges nothing: all of that goes to the service's monitor.

mod backlog;
mod closings;
mod coverage;
mod errors;
mod formats;
mod learned;
mod line;
mod logs;
mod queues;
mod reader;
mod sockets;
mod watch;

#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;

pub use closings::Closings;
pub use errors::is_complaint;
pub use learned::Learned;
pub use line::without_colours;
pub use queues::RedisServer;
pub use reader::Rates;
pub use watch::Watch;

/// Parses a line of an access log in one of the usual formats.
pub fn parse_request(text: &str) -> Option<hale_monitor::Request> {
    line::parse(text, &[])
}

/// The end of the name under which a failure of a service's clients is reported as a check.
pub const CHECK_SUFFIX: &str = ":clients";
