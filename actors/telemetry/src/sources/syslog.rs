//! Syslog without I/O: the listener's configuration, TCP framing, and RFC 3164 and 5424 messages.

mod config;
mod framing;
mod message;
pub mod receiver;

pub use config::SyslogConfig;
pub use framing::Framer;
pub use message::{Message, take_token};

use crate::fold::{Record, Severity};
use crate::hosts;
use crate::system_log::{Services, SystemLog, Writer};
use core::net::IpAddr;
use hale_model::{HostName, Timestamp};

/// The name of the source, and the start of its origins.
pub const SOURCE: &str = "syslog";

/// Decides which host and service wrote a message.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Router {
    /// The names of this host and its addresses.
    pub hosts: Vec<HostName>,
    /// This host's services.
    pub services: Services,
}

impl Router {
    /// Returns whether a host name in a record of local origin names another host.
    pub fn is_other(&self, claim: &str) -> bool {
        self.hosts.iter().all(|own| hosts::is_other(claim, own))
    }

    /// Adds a message to `log`. `peer` is the sender's address, unless it is on this host.
    pub fn route(
        &self,
        message: &Message<'_>,
        peer: Option<IpAddr>,
        log: &mut SystemLog,
        at: Timestamp,
    ) {
        let Message { host, program, .. } = *message;
        let address;
        let writer = if self.is_other(host) {
            Writer::Remote { host, program }
        } else if let Some(peer) = peer {
            // Every host calls itself `localhost`, and 2 hosts can have the same name.
            address = peer.to_string();
            let host = &address;
            Writer::Remote { host, program }
        } else if program == "hale" {
            // Hale's warnings about a fault must not become evidence of it.
            return;
        } else {
            let service = self.services.of_program(program);
            service.map_or(Writer::Program(program), Writer::Service)
        };
        let priority = message.priority;
        let record = Record {
            text: message.text,
            severity: priority.map_or(Severity::Unknown, Severity::of_priority),
            program,
        };
        log.take(writer, priority.map(|p| p >> 3), record, at);
    }
}

#[cfg(test)]
mod tests;
