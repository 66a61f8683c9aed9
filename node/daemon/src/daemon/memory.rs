//! Returns memory to the kernel after start-up and after an incident.
//!
//! This is the only module with `unsafe` code: no crate offers its calls safely.

use hale_host::proc;
use hale_support::next_tick;
use std::ops::Range;
use std::time::{Duration, Instant};

const CHECK_INTERVAL: Duration = Duration::from_secs(12);
/// Growth of the resident memory that is worth a release.
const MIN_GROWTH_BYTES: usize = 2 << 20;
/// Within this time after a release, every routine task has run and brought its pages back. With
/// less, their return would count as growth, and the node would release and reload them for ever.
const SETTLING_PERIOD: Duration = Duration::from_secs(75);

/// Gives each large allocation its own mapping. sled allocates 34 MB of zeros in blocks of 512 KiB
/// and more, which glibc would otherwise take from the heap and fill. Limits the arenas, of which
/// glibc creates 8 per core, and each of which keeps the fragments of its own peak.
#[allow(unsafe_code, reason = "see the module's documentation")]
pub(super) fn tune_allocator() {
    #[cfg(target_env = "gnu")]
    // SAFETY: `mallopt` checks its arguments, and takes the allocator's lock.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, 512 << 10);
        libc::mallopt(libc::M_TRIM_THRESHOLD, 2 << 20);
        libc::mallopt(libc::M_ARENA_MAX, 2);
    }
}

/// Releases what the node has stopped using, until it is aborted.
pub(super) async fn release_when_idle() {
    // The size once the pages that an idle node needs have come back, and until when they do.
    let (mut settled, mut settles_at) = (0, Instant::now());
    loop {
        next_tick(CHECK_INTERVAL).await;
        let is_idle = hale_playbooks::release_unused();
        let resident = resident_bytes().unwrap_or(0);

        if !is_idle {
            let _ = tokio::task::spawn_blocking(trim_heap).await;
            settles_at = Instant::now();
        } else if Instant::now() < settles_at {
            settled = resident;
        } else if resident > settled + MIN_GROWTH_BYTES {
            let _ = tokio::task::spawn_blocking(release).await;
            (settled, settles_at) = (0, Instant::now() + SETTLING_PERIOD);
        }
    }
}

fn resident_bytes() -> Option<usize> {
    let kib = proc::own().status().ok()?.vmrss?;
    usize::try_from(kib << 10).ok()
}

/// Frees the heap's unused pages.
#[allow(unsafe_code, reason = "see the module's documentation")]
fn trim_heap() {
    #[cfg(target_env = "gnu")]
    // SAFETY: `malloc_trim` has no preconditions, and takes the allocator's locks.
    unsafe {
        libc::malloc_trim(0)
    };
}

/// Trims the heap, and unmaps the pages of the binary, which holds the model. Those stay in the page
/// cache for as long as the kernel has room.
#[allow(unsafe_code, reason = "see the module's documentation")]
fn release() {
    trim_heap();
    let smaps = proc::own().smaps().unwrap_or_default();
    for range in unmodified_ranges(&smaps, (release as *const ()).addr()) {
        let start = std::ptr::without_provenance_mut(range.start);
        // SAFETY: the range is a read-only mapping of the running binary, which cannot be written
        // while it runs, and it has no private page. The next access maps the same bytes again.
        unsafe { libc::madvise(start, range.len(), libc::MADV_DONTNEED) };
    }
}

/// One entry of `/proc/PID/smaps`.
struct Mapping<'a> {
    range: Range<usize>,
    /// The device and the inode.
    file: (&'a str, &'a str),
    is_read_only: bool,
    /// How many of the two counts of private pages, in memory and in swap, are 0.
    zero_counts: u8,
}

impl<'a> Mapping<'a> {
    fn parse(fields: &[&'a str]) -> Option<Self> {
        let [range, permissions, _offset, device, inode, ..] = *fields else {
            return None;
        };
        let (start, end) = range.split_once('-')?;
        let address = |hex| usize::from_str_radix(hex, 16).ok();
        Some(Self {
            range: address(start)?..address(end)?,
            file: (device, inode),
            is_read_only: matches!(permissions, "r--p" | "r-xp"),
            zero_counts: 0,
        })
    }
}

/// Returns the mappings that are identical to the file that is mapped at `address`. Relocated data
/// is read-only too, but has private pages.
fn unmodified_ranges(smaps: &str, address: usize) -> Vec<Range<usize>> {
    let mut all: Vec<Mapping<'_>> = vec![];
    for line in smaps.lines() {
        let fields: Vec<_> = line.split_whitespace().collect();
        match (&fields[..], all.last_mut()) {
            (["Anonymous:" | "Swap:", "0", "kB"], Some(last)) => last.zero_counts += 1,
            _ => all.extend(Mapping::parse(&fields)),
        }
    }
    let own = all.iter().find(|m| m.range.contains(&address));
    let own = own.map(|m| m.file).filter(|(_, inode)| *inode != "0");
    all.retain(|m| Some(m.file) == own && m.is_read_only && m.zero_counts == 2);
    all.into_iter().map(|m| m.range).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unmodified_read_only_pages_of_the_binary_are_released() {
        let smaps = [
            ("10-20 r--p 0 fe:00 7 /usr/bin/hale (deleted)", 0, 0),
            ("20-30 r-xp 0 fe:00 7 /usr/bin/hale (deleted)", 0, 0),
            ("30-40 r--p 0 fe:00 7 /usr/bin/hale (deleted)", 4, 0),
            ("40-50 r--p 0 fe:00 7 /usr/bin/hale (deleted)", 0, 4),
            ("50-60 rw-p 0 fe:00 7 /usr/bin/hale (deleted)", 0, 0),
            ("60-70 r-xp 0 fe:00 8 /usr/lib/libc.so.6", 0, 0),
            ("70-80 r--p 0 00:00 0", 0, 0),
        ];
        let smaps = smaps.map(|(head, a, s)| format!("{head}\nAnonymous: {a} kB\nSwap: {s} kB\n"));
        let ranges = |address| unmodified_ranges(&smaps.concat(), address);
        assert_eq!(ranges(0x25), [0x10..0x20, 0x20..0x30]);
        assert!(ranges(0x75).is_empty() && ranges(0x99).is_empty());
    }

    #[test]
    fn the_model_gives_the_same_result_after_a_release() {
        let model = hale_decision::embed::Embedder::embedded().unwrap();
        let before = model.embed("the queue is stuck");
        release();
        assert_eq!(model.embed("the queue is stuck"), before);
    }
}
