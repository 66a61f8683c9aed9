//! Validates each frame of a session before any actor sees it.
//!
//! ractor_cluster trusts a peer's name once the cookie matches, mirrors every actor and group that
//! the peer announces, and queues without limit. A member that lies or floods must not be able to
//! close another node's session or exhaust this node's memory, so the filter requires that:
//!
//! - the peer's name is the one that the transport authenticated;
//! - each frame has a kind and size that a gateway sends;
//! - requests arrive no faster than the peer reads the responses;
//! - responses do not outnumber requests.

use crate::config::Limits;
use crate::proto::{Field, field, only_field};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The first part of every node's actor-system name.
pub(crate) const NAME: &str = "hale";
/// Bytes inspected per frame. Every frame other than a request or response must fit.
pub(crate) const HEAD_BYTES: usize = 512;
/// The maximum overhead that ractor_cluster adds to a request or response.
const MAX_OVERHEAD_BYTES: usize = 256;
/// Limit on handshake messages; each end sends 3.
const MAX_AUTH_MESSAGES: u32 = 4;
/// Limit on actor and group announcements; a gateway announces one actor in one group.
const MAX_ANNOUNCEMENTS: u32 = 16;
const MAX_CONTROL_BYTES: usize = 160;
/// Rate limit for pings and pongs. Each arrives at most once per second.
const MAX_PING_BURST: u64 = 32;
const MAX_PINGS_PER_SECOND: u64 = 4;

/// Counts the requests and responses of a session, from the frames that pass.
#[derive(Debug, Default)]
pub(crate) struct Flow {
    calls_in: AtomicU64,
    replies_out: AtomicU64,
    /// Bytes of responses that are queued but not yet written.
    waiting: AtomicU64,
    requested: AtomicU64,
    calls_out: AtomicU64,
    replies_in: AtomicU64,
}

impl Flow {
    /// Returns the number of the peer's requests whose responses are not yet written.
    pub(crate) fn outstanding(&self) -> u64 {
        difference(&self.calls_in, &self.replies_out)
    }

    /// Returns the number of local requests not yet written.
    pub(crate) fn unsent(&self) -> u64 {
        difference(&self.requested, &self.calls_out)
    }

    pub(crate) fn waiting(&self) -> u64 {
        self.waiting.load(Ordering::Relaxed)
    }

    /// Records an outgoing request.
    pub(crate) fn queue_request(&self) {
        self.requested.fetch_add(1, Ordering::Relaxed);
    }

    /// Records a queued response.
    pub(crate) fn queue_response(&self, bytes: usize) {
        self.waiting.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Records a written response. Responses to requests without a ticket were never counted.
    fn response_written(&self, bytes: u64) {
        let less = |waiting: u64| Some(waiting.saturating_sub(bytes));
        // The closure always returns `Some`, so the update cannot fail.
        let _ = self
            .waiting
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, less);
    }

    /// Records a written frame, given its length and first bytes.
    pub(crate) fn written(&self, len: usize, head: &[u8]) {
        let node = only_field(len, head).filter(|(kind, ..)| *kind == 2);
        match node.and_then(|(_, len, head)| only_field(len, head)) {
            Some((2, ..)) => {
                self.calls_out.fetch_add(1, Ordering::Relaxed);
            }
            Some((3, _, mut reply)) => {
                self.replies_out.fetch_add(1, Ordering::Relaxed);
                while let Some((number, value)) = field(&mut reply) {
                    if let (3, Field::Bytes(len, _)) = (number, value) {
                        self.response_written(len as u64);
                    }
                }
            }
            _ => {}
        }
    }
}

fn difference(more: &AtomicU64, less: &AtomicU64) -> u64 {
    let less = less.load(Ordering::Relaxed);
    more.load(Ordering::Relaxed).saturating_sub(less)
}

/// The reason for closing a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The peer's claimed name differs from its authenticated identity.
    WrongName,
    /// The peer sent a forbidden frame or exceeded a limit.
    Frame(&'static str),
}

/// Validates the frames of one session.
pub(crate) struct FrameFilter {
    /// The only name that the peer may have.
    name: String,
    call_bytes: usize,
    reply_bytes: usize,
    outstanding: u64,
    auths: u32,
    announcements: u32,
    pings: u64,
}

/// Returns a node's actor-system name, derived from its authenticated ID.
pub(crate) fn name_of(node: &hale_model::NodeId) -> String {
    format!("{NAME}@{node}")
}

/// Returns the size limit for any incoming frame.
pub(crate) fn max_frame_bytes(limits: &Limits) -> usize {
    let request = limits.request_bytes + crate::message::HEAD_BYTES;
    request.max(limits.response_bytes + 1) + 2 * MAX_OVERHEAD_BYTES
}

impl FrameFilter {
    pub(crate) fn new(peer: &hale_model::NodeId, limits: &Limits) -> Self {
        Self {
            name: name_of(peer),
            call_bytes: limits.request_bytes + crate::message::HEAD_BYTES + MAX_OVERHEAD_BYTES,
            reply_bytes: limits.response_bytes + 1 + MAX_OVERHEAD_BYTES,
            // A well-behaved peer may send its next request before the previous response is counted
            // as written, and does so when a request times out on its side.
            outstanding: 4 * limits.per_peer as u64,
            auths: 0,
            announcements: 0,
            pings: 0,
        }
    }

    /// Validates a frame of `len` bytes from its first [`HEAD_BYTES`], or all of it if shorter.
    /// `age` is the time since the session started.
    pub(crate) fn check(
        &mut self,
        age: Duration,
        len: usize,
        head: &[u8],
        flow: &Flow,
    ) -> Result<(), Refusal> {
        match only_field(len, head) {
            Some((1, len, head)) => self.auth(len, head),
            Some((2, len, head)) => self.node(len, head, flow),
            Some((3, len, head)) => self.control(age, len, head),
            _ => Err(Refusal::Frame("malformed frame")),
        }
    }

    fn auth(&mut self, len: usize, head: &[u8]) -> Result<(), Refusal> {
        self.auths += 1;
        if head.len() < len || self.auths > MAX_AUTH_MESSAGES {
            return Err(Refusal::Frame("handshake exceeds its limits"));
        }
        match only_field(len, head) {
            // The client's name and the server's challenge both start with the name.
            Some((1 | 4, _, message)) => self.check_name(message),
            Some((2 | 3 | 5 | 6, ..)) => Ok(()),
            _ => Err(Refusal::Frame("malformed handshake")),
        }
    }

    fn check_name(&self, mut message: &[u8]) -> Result<(), Refusal> {
        let mut is_named = false;
        while !message.is_empty() {
            match field(&mut message) {
                Some((1, Field::Bytes(_, name))) if name == self.name.as_bytes() => is_named = true,
                Some((1, _)) => return Err(Refusal::WrongName),
                Some(_) => {}
                None => return Err(Refusal::Frame("malformed handshake")),
            }
        }
        is_named.then_some(()).ok_or(Refusal::WrongName)
    }

    fn node(&self, len: usize, head: &[u8], flow: &Flow) -> Result<(), Refusal> {
        match only_field(len, head) {
            Some((2, len, _)) if len <= self.call_bytes => {
                flow.calls_in.fetch_add(1, Ordering::Relaxed);
                let is_flood = flow.outstanding() > self.outstanding;
                (!is_flood)
                    .then_some(())
                    .ok_or(Refusal::Frame("too many outstanding requests"))
            }
            Some((3, len, _)) if len <= self.reply_bytes => {
                let responses = 1 + flow.replies_in.fetch_add(1, Ordering::Relaxed);
                (responses <= flow.requested.load(Ordering::Relaxed))
                    .then_some(())
                    .ok_or(Refusal::Frame("unsolicited response"))
            }
            Some((2 | 3, ..)) => Err(Refusal::Frame("frame too large")),
            _ => Err(Refusal::Frame("neither a request nor a response")),
        }
    }

    fn control(&mut self, age: Duration, len: usize, head: &[u8]) -> Result<(), Refusal> {
        match only_field(len, head) {
            // Actor and group announcements, and the end of the initial list.
            Some((1 | 2 | 5 | 6 | 9, ..)) => {
                self.announcements += 1;
                (self.announcements <= MAX_ANNOUNCEMENTS && len <= MAX_CONTROL_BYTES)
                    .then_some(())
                    .ok_or(Refusal::Frame("too many actors"))
            }
            // Pings and pongs.
            Some((3 | 4, ..)) => {
                self.pings += 1;
                let allowed = MAX_PING_BURST + age.as_secs() * MAX_PINGS_PER_SECOND;
                (self.pings <= allowed && len <= MAX_CONTROL_BYTES)
                    .then_some(())
                    .ok_or(Refusal::Frame("too many pings"))
            }
            // Peers may not list or announce other sessions.
            _ => Err(Refusal::Frame("unsupported control message")),
        }
    }
}

#[cfg(test)]
mod tests;
