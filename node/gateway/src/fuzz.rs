//! Fuzz targets for the filter that validates a peer's frames.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

use crate::config::Limits;
use crate::frame_filter::{Flow, FrameFilter, HEAD_BYTES, max_frame_bytes, name_of};
use crate::halves::{FilteredStream, Shutdown};
use crate::proto;
use hale_hostile::Parser;
use hale_model::NodeId;
use ractor_cluster::ClusterBidiStream;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;

/// The crate's fuzz targets.
pub const PARSERS: &[Parser] = &[
    Parser {
        name: "gateway_frame",
        seeds: frames,
        feed: frame,
    },
    Parser {
        name: "gateway_session",
        seeds: || {
            let sessions = frames().into_iter().map(|f| framed(&f));
            vec![sessions.flatten().collect()]
        },
        feed: session,
    },
];

fn peer() -> NodeId {
    NodeId::from_bytes([7; 32])
}

/// Encodes a length-delimited field.
fn wrap(number: u8, inner: &[u8]) -> Vec<u8> {
    let (low, high) = (inner.len() as u8 | 0x80, (inner.len() >> 7) as u8);
    [&[number << 3 | 2, low, high], inner].concat()
}

fn framed(message: &[u8]) -> Vec<u8> {
    [&(message.len() as u64).to_be_bytes()[..], message].concat()
}

fn frames() -> Vec<Vec<u8>> {
    let name = [wrap(1, name_of(&peer()).as_bytes()), vec![0x20, 5]].concat();
    let call = [vec![0x08, 3], wrap(2, &[0; 600])].concat();
    let reply = [vec![0x08, 3, 0x10, 9], wrap(3, &[0; 9])].concat();
    vec![
        wrap(1, &wrap(1, &name)),
        wrap(2, &wrap(2, &call)),
        wrap(2, &wrap(3, &reply)),
        wrap(3, &wrap(3, &[0x08, 1])),
    ]
}

fn frame(bytes: &[u8]) {
    let head = &bytes[..bytes.len().min(HEAD_BYTES)];
    let (mut filter, flow) = (
        FrameFilter::new(&peer(), &Limits::default()),
        Flow::default(),
    );
    for n in 0..3 {
        flow.queue_request();
        let _ = filter.check(Duration::from_secs(n), bytes.len(), head, &flow);
        flow.written(bytes.len(), head);
    }
    let _ = (flow.outstanding(), flow.unsent(), flow.waiting());
    let mut rest = bytes;
    while proto::field(&mut rest).is_some() {}
}

/// Checks that the filter's output is a prefix of its input.
fn session(bytes: &[u8]) {
    let limits = Limits::default();
    let filter = (FrameFilter::new(&peer(), &limits), Arc::<Flow>::default());
    let shutdown = Arc::<Shutdown>::default();
    let ends = (std::io::Cursor::new(bytes.to_vec()), tokio::io::sink());
    let limit = max_frame_bytes(&limits);
    let filtered = FilteredStream::new("1".to_owned(), ends, filter, limit, shutdown, |_| {});
    let (mut read, _write) = Box::new(filtered).split();
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    let mut passed = vec![];
    let _ = runtime.unwrap().block_on(read.read_to_end(&mut passed));
    assert!(bytes.starts_with(&passed));
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_hostile::hold;

    #[test]
    fn handles_arbitrary_session_bytes() {
        PARSERS.iter().for_each(hold);
    }
}
