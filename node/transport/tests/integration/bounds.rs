//! Limits on the resources that one member, or all joining nodes together, can consume.

use crate::support::*;
use hale_model::wire;
use hale_transport::{Arrivals, Config, Endpoint, Lane, Limits};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;

/// Opens another connection with a member's key.
async fn connect_member(a: &Endpoint, n: u8, members: &Roster) -> (Endpoint, Arrivals) {
    let (member, arrivals) = start(config(n, members));
    ask(&member, peer(a), b"hi").await.unwrap();
    (member, arrivals)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeated_dials_evict_only_the_same_members_connections() {
    let members = roster(&[1, 2, 3]);
    let a = start_echoing(with_connection_limit(8, config(1, &members)));
    let (honest, _h) = connect_member(&a, 3, &members).await;
    // Each endpoint adds a connection with the same key.
    let mut greedy = vec![];
    for _ in 0..12 {
        greedy.push(connect_member(&a, 2, &members).await);
    }
    let per_peer = Limits::default().per_peer;
    until(|| a.open_connections() == 1 + per_peer).await;
    assert_eq!(a.counts().evicted, 12 - per_peer as u64);
    ask(&honest, peer(&a), b"still here").await.unwrap();
    assert_eq!(honest.counts().dialed, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn joining_nodes_have_low_limits_and_evict_only_each_other() {
    let members = roster(&[1, 2]);
    let mut open = config(1, &members);
    open.trust.joins = Arc::new(|| true);
    open.limits.joiners = 3;
    let a = start_echoing(open);
    let (honest, _h) = connect_member(&a, 2, &members).await;
    let mut joiners = vec![];
    for n in 50..60 {
        let (joiner, arrivals) = start(Config {
            cluster: 0,
            limits: Limits::default(),
            ..config(n, &roster(&[]))
        });
        let link = joiner.join(a.local_addr().unwrap()).await.unwrap();
        joiners.push((joiner, arrivals, link));
    }
    until(|| a.open_connections() == 1 + 3).await;
    let link = &joiners.last().unwrap().2;
    let mut large = link.open().await.unwrap();
    let limit = Limits::default().joiner_frame_bytes;
    // The frame is rejected by its header, before the payload arrives.
    let _ = large.send(7, &vec![0; limit + 1]).await;
    until(|| a.counts().frames_oversized == 1).await;
    let mut small = link.open().await.unwrap();
    small.send(7, &vec![0; limit]).await.unwrap();
    assert_eq!(small.recv().await.unwrap().unwrap().payload().len(), limit);
    // With 4 unfinished streams, opening a fifth blocks.
    let mut open = vec![];
    while let Ok(stream) = tokio::time::timeout(Duration::from_millis(300), link.open()).await {
        let stream = stream.unwrap();
        let (read, mut write) = stream.into_halves();
        let partial = wire::frame(7, 0, &vec![0; limit]).unwrap();
        write.write_all(&partial[..100]).await.unwrap();
        open.push((read, write));
        assert!(open.len() <= 4, "a joining node has {} streams", open.len());
    }
    ask(&honest, peer(&a), b"still here").await.unwrap();
    assert_eq!(honest.counts().dialed, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unfinished_large_frames_do_not_block_other_traffic() {
    let members = roster(&[1, 2, 3]);
    let (a, mut arrivals) = start(config(1, &members));
    let (greedy, _g) = start(config(2, &members));
    let large = frame(&vec![9; 1 << 20]);
    let link = greedy.link(peer(&a), Lane::Main).await.unwrap();
    let mut partial = vec![];
    for _ in 0..20 {
        let (read, mut write) = link.open().await.unwrap().into_halves();
        write.write_all(&large[..100_000]).await.unwrap();
        partial.push((read, write));
    }
    let mut readers = vec![];
    for _ in 0..20 {
        let mut stream = arrivals.streams.recv().await.unwrap();
        readers.push(tokio::spawn(async move { stream.recv().await.map(drop) }));
    }
    // Small frames still pass, as do large frames from other peers.
    let mut small = link.open().await.unwrap();
    small.send(7, b"small").await.unwrap();
    let mut stream = arrivals.streams.recv().await.unwrap();
    assert_eq!(stream.recv().await.unwrap().unwrap().payload(), b"small");
    let (other, _o) = start(config(3, &members));
    let sender = tokio::spawn(async move {
        let link = other.link(peer(&a), Lane::Main).await.unwrap();
        link.open()
            .await
            .unwrap()
            .send_frame(&large)
            .await
            .map(|()| other)
    });
    let mut stream = arrivals.streams.recv().await.unwrap();
    assert_eq!(
        stream.recv().await.unwrap().unwrap().payload().len(),
        1 << 20
    );
    sender.await.unwrap().unwrap();
    // Each truncated frame releases the permit to the next.
    drop(partial);
    for reader in readers {
        assert!(in_time(reader).await.unwrap().is_err());
    }
}
