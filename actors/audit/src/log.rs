//! The log on a node's disk: segment files that survive a crash at any byte, and a summary of each for
//! proofs, and an index of the summaries for searches. Pruning deletes only the segment.

mod active;
mod format;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod index;
mod open;
mod pruning;
mod read;
mod recover;
mod search;
mod segments;
mod summaries;
mod summary;
mod tree;

pub use read::Entries;
pub use search::{Filter, Order};
pub use segments::{Options, Segments, TornTail};
pub use summary::{Row, Summary, time_of};
pub use tree::LogTree;
