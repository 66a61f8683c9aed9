//! A node's live event stream.

use super::http::Client;
use hale_model::{Stage, TimelineEvent};
use std::io::BufRead;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

/// Follows a node's `/v1/events`. Events are retained, so that a late wait misses none.
pub struct Events {
    lines: Receiver<Result<TimelineEvent, String>>,
    seen: Vec<(Instant, TimelineEvent)>,
}

impl Events {
    /// Follows the stream from the oldest event that the node has retained.
    ///
    /// # Panics
    /// If the node does not respond.
    pub(crate) fn follow(client: &Client) -> Self {
        let body = client.follow("/v1/events?follow=true&after=0").unwrap();
        let (sender, lines) = sync_channel(4096);
        std::thread::spawn(move || {
            // A read error only means that the node has exited.
            for line in body
                .lines()
                .map_while(Result::ok)
                .filter(|l| !l.trim().is_empty())
            {
                let parsed = serde_json::from_str(&line).map_err(|e| format!("{e}: {line}"));
                if sender.send(parsed).is_err() {
                    return;
                }
            }
        });
        Self {
            lines,
            seen: vec![],
        }
    }

    /// Returns the events so far, with their arrival times.
    ///
    /// # Panics
    /// If the node sent an invalid event.
    pub fn seen(&mut self) -> &[(Instant, TimelineEvent)] {
        while self.take(Duration::ZERO).is_some() {}
        &self.seen
    }

    fn take(&mut self, timeout: Duration) -> Option<()> {
        match self.lines.recv_timeout(timeout) {
            Ok(Ok(event)) => self.seen.push((Instant::now(), event)),
            Ok(Err(why)) => panic!("the node sent an invalid event: {why}"),
            Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => return None,
        }
        Some(())
    }

    /// Returns the first past or future event that matches.
    ///
    /// # Panics
    /// If none arrives within `timeout`.
    #[track_caller]
    pub fn wait(
        &mut self,
        what: &str,
        timeout: Duration,
        matches: impl Fn(&TimelineEvent) -> bool,
    ) -> TimelineEvent {
        self.wait_timed(what, timeout, matches).1
    }

    /// Like [`Self::wait`], but also returns the arrival time.
    #[track_caller]
    pub fn wait_timed(
        &mut self,
        what: &str,
        timeout: Duration,
        matches: impl Fn(&TimelineEvent) -> bool,
    ) -> (Instant, TimelineEvent) {
        let deadline = Instant::now() + timeout;
        let mut checked = 0;
        loop {
            if let Some(found) = self.seen[checked..]
                .iter()
                .find(|(_, event)| matches(event))
            {
                return found.clone();
            }
            checked = self.seen.len();
            let left = deadline.saturating_duration_since(Instant::now());
            if self.take(left).is_none() {
                assert!(
                    !left.is_zero(),
                    "timed out after {timeout:?} waiting for {what}\n{}",
                    self.timeline()
                );
                std::thread::park_timeout(Duration::from_millis(5));
            }
        }
    }

    /// Waits until an incident of `service` is recorded.
    #[track_caller]
    pub fn recorded(&mut self, service: &str, timeout: Duration) -> TimelineEvent {
        self.wait(&format!("a record of {service}"), timeout, |event| {
            event.stage == Stage::Recorded && is_of(event, service)
        })
    }

    /// Waits until an incident of `service` reaches `stage`.
    #[track_caller]
    pub fn stage(&mut self, service: &str, stage: Stage, timeout: Duration) -> TimelineEvent {
        self.wait(
            &format!("{} of {service}", stage.as_str()),
            timeout,
            |event| event.stage == stage && is_of(event, service),
        )
    }

    /// Formats the events so far, one per line.
    pub fn timeline(&mut self) -> String {
        let lines = self.seen().iter().map(|(_, event)| {
            let service = event.service.as_ref().map_or("-", |s| s.as_str());
            format!(
                "{} {} {service}: {} {}",
                event.at,
                event.stage.as_str(),
                event.text,
                event.detail
            )
        });
        lines.collect::<Vec<_>>().join("\n")
    }
}

fn is_of(event: &TimelineEvent, service: &str) -> bool {
    event
        .service
        .as_ref()
        .is_some_and(|s| s.as_str() == service)
}
