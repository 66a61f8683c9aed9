//! Puts the API's responses into words, so that the command line and the console agree. The text
//! can contain anything that a log line can; the caller makes it safe for its medium.

mod detection;
mod entry;
mod incident;
mod postmortem;
mod text;

pub use detection::{Seen, changes, flips, seen_at, was_open};
pub use entry::{entry_summary, entry_time};
pub use incident::{
    activity, briefing, evidence, is_run, observations, playbook, request_briefing, timeline_row,
};
pub use postmortem::{Moment, Postmortem, alert_briefing};
pub use text::{fact_lines, hide_expressions};
