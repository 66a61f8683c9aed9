//! Replays an access log in the combined format as the traffic of one service, and counts its pages.
//!
//! It then breaks the service for 2 min of every 30, to show that the monitor was not merely blind.

use hale_model::Timestamp;
use hale_monitor::{Input, Monitors, Request, Role};
use hale_services::served::parse_request;
use std::collections::BTreeMap;
use std::error::Error;
use std::io::{self, Write};

const POLL_SECONDS: i64 = 2;
const OUTAGE_INTERVAL: i64 = 1800;
const OUTAGE_SECONDS: i64 = 120;

/// The requests of each poll, by its second.
type Polls = BTreeMap<i64, Vec<Request>>;

/// Returns the second of the month in `[22/Jan/2021:01:47:09 +0000]`.
fn second(line: &str) -> Option<i64> {
    let (_, date) = line.split_once('[')?;
    let parts = Vec::from_iter(date.split(['/', ':', ' ']).take(6));
    let number = |at: usize| parts.get(at)?.parse::<i64>().ok();
    Some(((number(0)? * 24 + number(3)?) * 60 + number(4)?) * 60 + number(5)?)
}

/// Returns the second and the text of each page. `change` may alter a request, given its second.
fn pages(polls: &Polls, change: impl Fn(i64, &mut Request)) -> Vec<(i64, String)> {
    let (mut monitors, mut pages, mut was_failing) = (Monitors::default(), vec![], false);
    let [first, last] =
        [polls.keys().next(), polls.keys().next_back()].map(|at| at.copied().unwrap_or(0));
    for second in (first..=last).step_by(POLL_SECONDS as usize) {
        let now = Timestamp::from_secs(second);
        let mut all = polls.get(&second).cloned().unwrap_or_default();
        all.iter_mut().for_each(|request| change(second, request));
        monitors.take(
            now,
            "site",
            Input::Requests {
                is_past: false,
                all,
            },
        );
        monitors.take(now, "site", Input::Polled(Role::default()));

        let report = monitors.report(now, "site");
        let fault = report.fault().filter(|_| !was_failing);
        pages.extend(fault.map(|fault| (second, fault.failure.message.clone())));
        was_failing = report.fault().is_some();
    }
    pages
}

fn main() -> Result<(), Box<dyn Error>> {
    let path = std::env::args()
        .nth(1)
        .ok_or("name the log, as `tests/detection/public-log` prints it")?;
    let mut polls = Polls::new();
    for line in String::from_utf8_lossy(&std::fs::read(path)?).lines() {
        if let Some((second, request)) = second(line).zip(parse_request(line)) {
            polls
                .entry(second - second % POLL_SECONDS)
                .or_default()
                .push(request);
        }
    }

    let mut out = io::stdout();
    let requests: usize = polls.values().map(Vec::len).sum();
    writeln!(out, "{requests} requests")?;
    for (clients, is_shared) in [("as logged", false), ("behind one address", true)] {
        let share = |request: &mut Request| request.client *= u32::from(!is_shared);
        let found = pages(&polls, |_, request| share(request));
        writeln!(
            out,
            "clients {clients}: {} false pages {found:?}",
            found.len()
        )?;

        let is_broken = |second: i64| second % OUTAGE_INTERVAL < OUTAGE_SECONDS;
        let mut outages = Vec::from_iter(
            polls
                .keys()
                .filter(|at| is_broken(**at))
                .map(|at| at / OUTAGE_INTERVAL),
        );
        outages.dedup();
        for status in [404, 500] {
            let found = pages(&polls, |second, request| {
                share(request);
                request.status = if is_broken(second) {
                    status
                } else {
                    request.status
                };
            });
            let is_seen = |n: &&i64| {
                found
                    .iter()
                    .any(|(at, _)| at / OUTAGE_INTERVAL == **n && is_broken(*at))
            };
            let seen = outages.iter().filter(is_seen).count();
            writeln!(
                out,
                "  status {status} for all: {seen} of {} outages seen",
                outages.len()
            )?;
        }
    }
    Ok(())
}
