//! QUIC flow control windows, which limit the unread data buffered for a peer.

use crate::config::Limits;
use quinn::{AckFrequencyConfig, Connection, IdleTimeout, TransportConfig, VarInt};

/// The receive window of a connection, in bytes. An incoming connection has a small window and few
/// streams until its key is found on the roster.
const MEMBER_WINDOW: u32 = 4 << 20;
const UNAUTHENTICATED_WINDOW: u32 = 256 << 10;
const UNAUTHENTICATED_STREAMS: u32 = 4;
/// The window per stream. Streams that wait with a large frame must not fill the connection's.
const STREAM_WINDOW: u32 = 512 << 10;
/// The number of packets that may arrive within the ACK delay before a separate ACK is sent (QUIC
/// ACK frequency extension). Most get a prompt response, which carries the ACK.
const ACK_THRESHOLD: u32 = 10;

/// Returns the configuration for outgoing connections, where the peer's key is known.
pub(crate) fn for_members(limits: &Limits) -> TransportConfig {
    windows(limits, MEMBER_WINDOW, limits.streams)
}

/// Returns the initial configuration for incoming connections.
pub(crate) fn for_unauthenticated(limits: &Limits) -> TransportConfig {
    windows(limits, UNAUTHENTICATED_WINDOW, UNAUTHENTICATED_STREAMS)
}

/// Raises the limits once the peer is authenticated as a member.
pub(crate) fn open(connection: &Connection, limits: &Limits) {
    connection.set_receive_window(VarInt::from_u32(MEMBER_WINDOW));
    connection.set_max_concurrent_bi_streams(VarInt::from_u32(limits.streams));
}

fn windows(limits: &Limits, window: u32, streams: u32) -> TransportConfig {
    let mut acks = AckFrequencyConfig::default();
    acks.ack_eliciting_threshold(VarInt::from_u32(ACK_THRESHOLD));
    let mut t = TransportConfig::default();
    t.max_concurrent_bidi_streams(VarInt::from_u32(streams))
        .max_concurrent_uni_streams(VarInt::from_u32(0))
        .max_idle_timeout(IdleTimeout::try_from(limits.idle).ok())
        .receive_window(VarInt::from_u32(window))
        .stream_receive_window(VarInt::from_u32(STREAM_WINDOW))
        .send_window(16 << 20)
        .datagram_receive_buffer_size(Some(256 << 10))
        .datagram_send_buffer_size(256 << 10)
        .ack_frequency_config(Some(acks));
    t
}
