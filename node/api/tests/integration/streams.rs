//! Streaming responses.

use crate::client::{Node, TOKEN, node};
use crate::fixtures::timeline_event;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

async fn follow(node: &Node, accept: &str) -> BufReader<tokio::net::TcpStream> {
    let mut stream = node.connect().await;
    let request = format!(
        "GET /v1/events?follow HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer {TOKEN}\r\naccept: {accept}\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut reader = BufReader::new(stream);
    assert!(until(&mut reader, "200").await.contains("200"));
    // The headers arrive before the first event.
    until(&mut reader, "\r\n").await;
    reader
}

/// Reads lines until one contains `what`.
async fn until(reader: &mut BufReader<tokio::net::TcpStream>, what: &str) -> String {
    let mut line = String::new();
    loop {
        line.clear();
        let read = tokio::time::timeout(Duration::from_secs(10), reader.read_line(&mut line));
        assert_ne!(
            read.await.expect("a line arrives").unwrap(),
            0,
            "the stream ended before {what}"
        );
        if line.contains(what) {
            return line;
        }
    }
}

#[tokio::test]
async fn a_subscriber_receives_live_events() {
    let node = node().await;
    node.fake.feed.publish(timeline_event("before"));
    let mut lines = follow(&node, "*/*").await;
    let mut events = follow(&node, "text/event-stream").await;
    node.fake.feed.publish(timeline_event("after"));
    let line = until(&mut lines, "seq").await;
    let event: hale_model::TimelineEvent = serde_json::from_str(&line).unwrap();
    assert_eq!((event.seq, event.text.as_str()), (2, "after"));
    assert_eq!(until(&mut events, "id: ").await, "id: 2\n");
    assert!(until(&mut events, "data: ").await.contains("\"after\""));
    assert_eq!(
        node.get("/v1/events?after=1").await.text().lines().count(),
        1
    );
    assert_eq!(node.get("/v1/events").await.text().lines().count(), 2);
}

#[tokio::test]
async fn shutdown_ends_subscriptions_and_closes_the_port() {
    let node = node().await;
    let mut lines = follow(&node, "*/*").await;
    node.stop.send(true).unwrap();
    let mut rest = Vec::new();
    let ended = tokio::time::timeout(Duration::from_secs(4), lines.read_to_end(&mut rest));
    ended.await.expect("the stream ends").unwrap();
    tokio::time::timeout(Duration::from_secs(4), node.served)
        .await
        .unwrap()
        .unwrap();
    assert!(tokio::net::TcpStream::connect(node.addr).await.is_err());
}

/// Returns all bytes until the node closes the connection, including the chunk framing.
pub(crate) async fn read_until_closed(node: &Node, path: &str) -> Vec<u8> {
    let request = format!(
        "GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\nauthorization: Bearer {TOKEN}\r\n\r\n"
    );
    let mut stream = node.connect().await;
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut all = Vec::new();
    stream.read_to_end(&mut all).await.ok();
    all
}

#[tokio::test]
async fn a_truncated_export_lacks_its_last_chunk() {
    let node = node().await;
    let read = async || read_until_closed(&node, "/v1/audit/export").await;
    assert!(
        read().await.ends_with(b"0\r\n\r\n"),
        "a complete export has its last chunk"
    );
    node.fake.ready.store(false, Ordering::SeqCst);
    assert!(!read().await.ends_with(b"0\r\n\r\n"));
}
