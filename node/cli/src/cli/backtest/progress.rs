//! Shows the progress of a backtest on standard error: as a bar, or in logs as occasional lines.

use crate::cli::out::{Out, span};
use indicatif::{ProgressBar, ProgressStyle};
use std::io::{self, Write as _};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// A shorter run prints no line.
const FIRST_LINE_DELAY: Duration = Duration::from_secs(10);
const LINE_INTERVAL: Duration = Duration::from_secs(30);

/// Shows its bar until it is dropped.
pub(super) struct Progress {
    pub(super) bar: ProgressBar,
    /// The replay never yields to the runtime, so a thread prints the lines.
    printer: Option<(SyncSender<()>, JoinHandle<()>)>,
}

impl Progress {
    pub(super) fn start(out: &Out) -> Self {
        if out.shows_progress() {
            let style = ProgressStyle::with_template("{msg} {wide_bar} {percent:>3} %");
            let style = style.unwrap_or_else(|_| ProgressStyle::default_bar());
            let bar = ProgressBar::no_length().with_style(style);
            return Self { bar, printer: None };
        }
        let bar = ProgressBar::hidden();
        let (watched, (stop, stopped)) = (bar.clone(), mpsc::sync_channel(0));
        let thread = thread::Builder::new().spawn(move || {
            let print = |line: String| writeln!(io::stderr(), "{line}").unwrap_or_default();
            print_lines(&watched, &stopped, FIRST_LINE_DELAY, print);
        });
        let printer = thread.ok().map(|thread| (stop, thread));
        Self { bar, printer }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
        if let Some((stop, thread)) = self.printer.take() {
            drop(stop);
            thread.join().ok();
        }
    }
}

fn print_lines(
    bar: &ProgressBar,
    stopped: &Receiver<()>,
    mut delay: Duration,
    mut print: impl FnMut(String),
) {
    let mut elapsed = Duration::ZERO;
    while stopped.recv_timeout(delay) == Err(RecvTimeoutError::Timeout) {
        elapsed += delay;
        delay = LINE_INTERVAL;
        let percent = (bar.position() * 100).checked_div(bar.length().unwrap_or_default());
        let share = percent.map_or_else(|| "still running".into(), |n| format!("{n} %"));
        print(format!(
            "{}: {share} after {}",
            bar.message(),
            span(elapsed)
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_run_that_outlasts_the_delay_prints_its_step_and_share() {
        let bar = ProgressBar::hidden().with_message("Replaying");
        bar.set_length(200);
        bar.set_position(50);
        let (stop, stopped) = mpsc::sync_channel(0);
        let (mut stop, mut lines) = (Some(stop), vec![]);
        print_lines(&bar, &stopped, Duration::ZERO, |line| {
            lines.push(line);
            stop.take();
        });
        print_lines(&bar, &stopped, FIRST_LINE_DELAY, |line| lines.push(line));
        assert_eq!(lines, ["Replaying: 25 % after 0 ms"]);
    }
}
