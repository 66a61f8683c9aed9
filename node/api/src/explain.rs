//! Puts the API's responses into words, so that the command line and the console agree. The text
//! can contain anything that a log line can; the caller makes it safe for its medium.

mod detection;
mod entry;
mod gates;
mod incident;
mod text;

pub use detection::{Seen, changes, flips, seen_at, was_open};
pub use entry::{entry_summary, entry_time};
pub use gates::gate_meaning;
pub use incident::{action, evidence, is_run, playbook, reason, timeline_row};
pub use text::{fact_lines, hide_expressions};
