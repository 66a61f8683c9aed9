//! Reads a logged request or a closed connection as a reply.

use crate::input::{ABANDONED, Connection, Request};
use crate::table::PERSISTENCE;
use crate::usual::{Channel, Habit, Topic};

/// A client that leaves sooner than this has not waited for the service, and no faster reply is slow.
const MIN_WAIT_SECONDS: f32 = 1.0;
/// A route that usually takes longer may stream its response.
const MIN_STREAM_SECONDS: f32 = 0.5;
/// A connection that has carried more may have been slow because of its size.
const MAX_TIMED_BYTES: u64 = 64 << 10;
/// A reply is smaller than usual below this share of the usual size.
const MIN_SIZE_SHARE: f32 = 2.0 / 3.0;
/// Below this usual size, a shorter name in a request is already a large difference.
const MIN_COMPARED_BYTES: f32 = 100.0;
/// A larger response is a page, and not a message in its place.
const MAX_STUB_BYTES: f32 = 2048.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Answered,
    /// There was no reply, or a status from 500.
    Failed,
    /// It has a status from 400.
    Refused,
    /// It has status 401, which an expired session also gets.
    Challenged,
    /// The client left at once or asked too often, or the page was removed on purpose.
    Neutral,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Reply {
    pub(crate) channel: Channel,
    pub(crate) route: u32,
    pub(crate) client: u32,
    pub(crate) outcome: Outcome,
    pub(crate) status: Option<u16>,
    /// The bytes that the client has sent, and those that it has got.
    pub(crate) bytes: [Option<f32>; 2],
    pub(crate) seconds: Option<f32>,
}

impl Reply {
    pub(crate) fn of_request(channel: Channel, request: &Request) -> Self {
        let has_waited = request.seconds.is_none_or(|s| s >= MIN_WAIT_SECONDS);
        let outcome = match request.status {
            ABANDONED if has_waited => Outcome::Failed,
            ABANDONED | 410 | 429 => Outcome::Neutral,
            401 => Outcome::Challenged,
            500.. => Outcome::Failed,
            400.. => Outcome::Refused,
            _ => Outcome::Answered,
        };

        // A part of a file, or word that it is unchanged, says nothing about its size.
        let bytes = request
            .bytes
            .filter(|_| !matches!(request.status, 206 | 304));
        Self {
            channel,
            route: request.route,
            client: request.client,
            outcome,
            status: Some(request.status).filter(|status| *status != ABANDONED),
            bytes: [None, bytes.map(|bytes| bytes as f32)],
            seconds: request.seconds,
        }
    }

    /// The time that the last reply took counts only if `is_timed`, because most protocols may wait.
    pub(crate) fn of_connection(connection: &Connection, is_timed: bool) -> Self {
        let [asked, replied] = [connection.received_ms_ago, connection.sent_ms_ago];
        let [asked, replied] = [asked, replied].map(|ms| ms as f32 / 1000.0);

        // A client that has left acknowledges no reply. One that says goodbye waits for none.
        let has_last_word = replied > asked + MIN_WAIT_SECONDS / 10.0;
        let has_failed = connection.bytes[1] <= 1 || has_last_word && asked >= MIN_WAIT_SECONDS;

        let seconds = (asked - replied).max(0.0);
        let is_request =
            connection.bytes[1] < MAX_TIMED_BYTES && seconds < PERSISTENCE.as_secs_f32();

        Self {
            channel: Channel::Port(connection.port),
            route: 0,
            client: connection.client,
            outcome: if has_failed {
                Outcome::Failed
            } else {
                Outcome::Answered
            },
            status: None,
            bytes: connection.bytes.map(|bytes| Some(bytes as f32)),
            seconds: (is_timed && is_request && !has_failed).then_some(seconds),
        }
    }

    pub(super) fn route_topic(&self) -> Topic {
        Topic::Route(self.channel, self.route)
    }

    pub(super) fn client_topic(&self) -> Topic {
        Topic::Client(self.channel, self.route, self.client)
    }

    /// Returns its kind of request, given what its client usually gets.
    pub(super) fn kind(&self, own: Option<&Habit>) -> u32 {
        kind(self.channel, self.route, own)
    }

    pub(super) fn is_smaller_than(&self, own: &Habit) -> bool {
        let sizes = self.bytes.into_iter().zip(own.bytes);
        let mut sizes = sizes.filter_map(|(bytes, usual)| bytes.zip(usual));
        own.is_established()
            && sizes
                .any(|(bytes, usual)| usual >= MIN_COMPARED_BYTES && bytes < MIN_SIZE_SHARE * usual)
    }

    /// Returns whether it is a short message in place of a page.
    pub(super) fn is_stub(&self, route: &Habit) -> bool {
        let sizes = self.bytes[1].zip(route.bytes[1]);
        self.status == Some(200)
            && sizes.is_some_and(|(bytes, usual)| bytes < MAX_STUB_BYTES.min(usual / 4.0))
    }

    /// Returns whether it is slow. A download or a stream lasts as long as it has something to send.
    pub(super) fn is_slower_than(&self, route: &Habit) -> bool {
        let Some((seconds, usual)) = self.seconds.zip(route.seconds) else {
            return false;
        };
        let growth = match self.bytes[1].zip(route.bytes[1]) {
            Some((bytes, size)) if usual >= MIN_STREAM_SECONDS => bytes / size.max(1.0),
            _ => 1.0,
        };
        seconds > (10.0 * usual * growth.max(1.0)).max(MIN_WAIT_SECONDS)
    }
}

/// Returns the kind of a client's requests. A connection shows no path, so the clients with similar
/// exchanges are of one kind. A spammer's success then says nothing about those who send mail.
pub(super) fn kind(channel: Channel, route: u32, own: Option<&Habit>) -> u32 {
    match channel {
        Channel::Log | Channel::Proxy => route,
        Channel::Port(_) => {
            let usual: f32 = own.iter().flat_map(|own| own.bytes).flatten().sum();
            usual.max(1.0).log(4.0) as u32
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_fails_if_it_got_nothing_or_waited_after_its_last_message() {
        let has_failed = |acked, received_ms_ago, sent_ms_ago| {
            let connection = Connection {
                bytes: [90, acked],
                received_ms_ago,
                sent_ms_ago,
                ..Connection::default()
            };
            Reply::of_connection(&connection, false).outcome == Outcome::Failed
        };

        assert!(!has_failed(500, 60_000, 60_000), "idle after a reply");
        assert!(!has_failed(500, 0, 9000), "a goodbye");
        assert!(!has_failed(500, 30_000, 0), "a long poll");
        assert!(has_failed(1, 5, 5), "hung up on");
        assert!(has_failed(0, 9000, 0), "a reply after it left");
        assert!(has_failed(500, 4000, 7000), "a second request");
    }
}
