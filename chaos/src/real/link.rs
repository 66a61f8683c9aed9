//! A slow or lossy network link: 2 TAP devices in the switch's namespace, between which frames are
//! delayed, reordered and dropped.

use super::tool::run;
use crate::rng::Rng;
use hale_model::sync::lock;
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use tappers::{Interface, Tap};

/// A buffer size that exceeds any Ethernet frame on this network.
const MAX_FRAME_BYTES: usize = 2048;
/// The queue's capacity. Further frames are dropped, as on a real link.
const MAX_QUEUED_FRAMES: usize = 4096;

/// The impairments of a link.
#[derive(Debug, Clone, Copy)]
pub(super) struct Quality {
    /// The fixed delay in each direction.
    pub(super) delay: Duration,
    /// The maximum additional delay, which reorders frames.
    pub(super) jitter: Duration,
    pub(super) lost_per_mille: u64,
}

impl Quality {
    /// Returns the impairments of this link followed by another.
    pub(super) fn plus(self, other: Self) -> Self {
        Self {
            delay: self.delay + other.delay,
            jitter: self.jitter + other.jitter,
            lost_per_mille: self.lost_per_mille + other.lost_per_mille,
        }
    }
}

/// The numbers of frames that links have impaired.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct Frames {
    /// Frames that were delivered late.
    pub delayed: u64,
    /// Frames that were dropped.
    pub lost: u64,
}

/// The state that a link shares with its threads.
#[derive(Debug)]
struct Shared {
    stop: AtomicBool,
    quality: Mutex<Quality>,
    frames: Arc<Mutex<Frames>>,
}

/// A link that forwards frames until it is dropped.
#[derive(Debug)]
pub(super) struct Link {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

#[derive(Default)]
struct FrameQueue {
    frames: BinaryHeap<Reverse<(Instant, u64, Vec<u8>)>>,
    received: u64,
}

impl Link {
    /// Creates both devices in the namespace `into`, and starts forwarding. The link adds its frames
    /// to `frames`.
    pub(super) fn create(
        names: [&str; 2],
        into: &str,
        quality: Quality,
        mut seeds: Rng,
        frames: Arc<Mutex<Frames>>,
    ) -> Result<Self, String> {
        let shared = Arc::new(Shared {
            stop: AtomicBool::new(false),
            quality: Mutex::new(quality),
            frames,
        });
        let one = Arc::new(tap(names[0], into)?);
        let other = Arc::new(tap(names[1], into)?);
        let mut threads = vec![];
        for (from, to) in [(&one, &other), (&other, &one)] {
            let queue = Arc::<(Mutex<FrameQueue>, Condvar)>::default();
            let (from, link, wait) = (Arc::clone(from), Arc::clone(&shared), Arc::clone(&queue));
            let rng = Rng::new(seeds.bits());
            threads.push(std::thread::spawn(move || {
                receive(&from, rng, &wait, &link)
            }));
            let (to, link) = (Arc::clone(to), Arc::clone(&shared));
            threads.push(std::thread::spawn(move || forward(&to, &queue, &link.stop)));
        }
        Ok(Self { shared, threads })
    }

    pub(super) fn set_quality(&self, quality: Quality) {
        *lock(&self.shared.quality) = quality;
    }
}

fn tap(name: &str, into: &str) -> Result<Tap, String> {
    let with_name = |e: std::io::Error| format!("no TAP device {name}: {e}");
    let interface = Interface::new(name).map_err(with_name)?;
    let mut tap = Tap::new_named(interface).map_err(with_name)?;
    tap.set_nonblocking(true).map_err(with_name)?;
    run("ip", &["link", "set", name, "netns", into])?;
    Ok(tap)
}

#[allow(clippy::disallowed_methods, reason = "it runs on a thread of its own")]
fn receive(from: &Tap, mut rng: Rng, queue: &(Mutex<FrameQueue>, Condvar), link: &Shared) {
    let mut frame = [0; MAX_FRAME_BYTES];
    while !link.stop.load(Ordering::Relaxed) {
        let Ok(length) = from.recv(&mut frame) else {
            // No frame is available.
            std::thread::sleep(Duration::from_millis(1));
            continue;
        };
        let quality = *lock(&link.quality);
        if rng.chance(quality.lost_per_mille) {
            lock(&link.frames).lost += 1;
            continue;
        }
        lock(&link.frames).delayed += 1;
        let jitter = quality.jitter.as_micros() as u64;
        let extra = Duration::from_micros(rng.within(0, jitter.max(1)));
        let at = Instant::now() + quality.delay + extra;
        let mut waiting = lock(&queue.0);
        if waiting.frames.len() < MAX_QUEUED_FRAMES {
            waiting.received += 1;
            let number = waiting.received;
            waiting
                .frames
                .push(Reverse((at, number, frame[..length].to_vec())));
            queue.1.notify_one();
        }
    }
}

fn forward(to: &Tap, queue: &(Mutex<FrameQueue>, Condvar), stop: &AtomicBool) {
    while !stop.load(Ordering::Relaxed) {
        let mut waiting = lock(&queue.0);
        let remaining = waiting
            .frames
            .peek()
            .map(|Reverse((at, ..))| at.saturating_duration_since(Instant::now()));
        match remaining {
            Some(Duration::ZERO) => {
                let due = waiting.frames.pop();
                drop(waiting);
                if let Some(Reverse((.., frame))) = due {
                    // Sending fails while the device is being removed.
                    let _ = to.send(&frame);
                }
            }
            remaining => {
                let limit = Duration::from_millis(50);
                let timeout = remaining.map_or(limit, |r| r.min(limit));
                // The loop handles early and spurious wake-ups.
                drop(queue.1.wait_timeout(waiting, timeout));
            }
        }
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}
