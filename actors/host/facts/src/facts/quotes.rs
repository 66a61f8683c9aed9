//! Reads the log lines that a page quotes: those that a service, or what it depends on, never wrote while
//! it worked.

mod choice;
#[cfg(test)]
mod replay;

use super::{Facts, log, snapshots};
use choice::{Logs, Output, Process};
use hale_host::log_lines::{Author, Line};
use hale_host::{Properties, ReadError, Target, time};
use hale_model::Timestamp;
use hale_model::log_meaning::is_os_error;
use hale_model::pattern::Pattern;
use hale_monitor::{Input, wording};
use hale_services::served::without_colours;
use std::ops::Range;
use std::time::Duration;

/// The most dependencies whose logs one measurement reads.
const MAX_DEPENDENCIES: usize = 3;

/// A web server's error about one request. What the client has sent follows it.
static REQUEST_ERROR: Pattern = Pattern::new(r", client: |\[client ");

/// Returns up to 3 lines, masked and each with its source. The cause's own quote counts as one.
///
/// # Errors
/// If the service's own log cannot be read.
pub async fn of(facts: &Facts, dependencies: &[Facts]) -> Result<Vec<String>, ReadError> {
    let cause = facts.cause().await?;
    let mut logs = Logs {
        evidence: cause.and_then(|cause| cause.evidence.clone()),
        own: Box::pin(output(facts)).await?,
        dependencies: vec![],
    };

    // A server's error often repeats what its client has sent, so every mask applies to every line.
    let mut masks = vec![snapshots::mask_of(facts).await];
    for dependency in dependencies.iter().take(MAX_DEPENDENCIES) {
        let dependency = facts.about(Target {
            settings: dependency.target().settings.clone(),
            incident: serde_json::json!({ "opened_at": log::opened_at(facts.target()) }),
        });
        logs.dependencies
            .extend(Box::pin(output(&dependency)).await);
        masks.push(snapshots::mask_of(&dependency).await);
    }

    let monitoring = &facts.resources.monitoring;
    monitoring.record_logs(facts.name(), &logs);
    let select = |output: &Output| monitoring.read(&output.service, |own| output.select(own));
    let mut quotes = logs.quotes(select);
    for quote in &mut quotes {
        for mask in &masks {
            quote.text = mask.apply(&quote.text);
        }
    }
    Ok(quotes.iter().map(ToString::to_string).collect())
}

/// Returns the one line that tells most about a release that has failed. It is not masked.
pub(crate) async fn of_release(facts: &Facts, since: Timestamp, has_ended: bool) -> Option<String> {
    let facts = facts.about(Target {
        settings: facts.target().settings.clone(),
        incident: serde_json::json!({ "opened_at": since }),
    });
    let mut output = Box::pin(output(&facts)).await.ok()?;

    // Many logs have only whole seconds.
    let since = since.minus(Duration::from_secs(1));
    output.lines.retain(|line| line.at >= since);
    if has_ended && !matches!(output.process, Process::Stopped) {
        output.process = Process::Ended(since);
    }

    let monitoring = &facts.resources.monitoring;
    let quotes = monitoring.read(facts.name(), |own| output.select(own));
    let complaint = quotes.iter().find(|quote| quote.is_complaint);
    let quote = complaint.or(quotes.last().filter(|_| has_ended))?;
    Some(hale_host::text::excerpt(&quote.text))
}

/// Reads what a service has logged during the outage, and what has become of its process.
async fn output(facts: &Facts) -> Result<Output, ReadError> {
    let log = facts.log().await?.cloned().unwrap_or_default();
    let start = log::outage_start(facts.target(), log.since);
    let further = Box::pin(log::of_open_files(facts, start, &log.of_outage)).await;
    let mut lines = quotable(facts, [log.of_outage, further].concat());
    lines.sort_by_key(|line| line.at);

    let unit = facts.unit().await?;
    let container = super::container::in_place_of_unit(facts).await;
    let loops = unit.is_some_and(|own| own.is_crash_looping)
        || container.is_some_and(|own| own.is_crash_looping);
    let was_stopped =
        unit.is_some_and(|own| own.was_stopped) || container.is_some_and(|own| own.was_stopped);
    let process = match facts.service().await? {
        Some(service) if service.is_running && !loops => {
            let is_changing = unit.is_some_and(|own| own.is_changing);
            let age = service.age.filter(|_| !is_changing).unwrap_or_default();

            // What the previous process logged because it was asked to stop is no cause.
            let stop = unit.and_then(|own| requested_stop(&own.shown, booted_at()));
            lines.retain(|line| stop.as_ref().is_none_or(|stop| !stop.contains(&line.at)));
            Process::Running(time::now().minus(age))
        }
        _ if was_stopped => Process::Stopped,
        _ => Process::Ended(log.since),
    };
    Ok(Output {
        service: facts.name().to_owned(),
        process,
        lines,
    })
}

/// Returns the period from a unit's last stop to its start, unless systemd restarted it by itself.
fn requested_stop(unit: &Properties, booted_at: Timestamp) -> Option<Range<Timestamp>> {
    let at = |property| {
        let micros = unit.number(property).filter(|micros| *micros > 0)?;
        Some(booted_at.plus(Duration::from_micros(micros)))
    };
    let period = at("ActiveExitTimestampMonotonic")?..at("InactiveExitTimestampMonotonic")?;
    (unit.number("NRestarts") == Some(0)).then_some(period)
}

/// Returns the time from which systemd's monotonic timestamps count.
fn booted_at() -> Timestamp {
    let uptime = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    time::now().minus(Duration::try_from(uptime).unwrap_or_default())
}

/// Keeps the service's own words, and its manager's if they name an error of the system.
fn quotable(facts: &Facts, mut lines: Vec<Line>) -> Vec<Line> {
    let monitoring = &facts.resources.monitoring;
    lines.retain_mut(|line| {
        line.text = without_colours(&line.text).into_owned();
        let is_quotable = match line.author {
            Author::Service => true,
            Author::Systemd => is_os_error(&line.text),
            Author::Client => REQUEST_ERROR.matches(&line.text),
        };
        is_quotable && !monitoring.provokes(facts.name(), &line.text)
    });
    lines
}

/// Gives the monitor what the running process had logged before Hale began to read, such as the warnings
/// of its start.
pub(crate) async fn learn_past(facts: &Facts) -> Option<()> {
    let age = facts.service().await.ok()??.age?;
    let started_at = time::now().minus(age + Duration::from_secs(1));
    let logs = Box::pin(log::sources_since(facts, started_at)).await.ok()?;
    let further = Box::pin(log::of_open_files(facts, started_at, &[])).await;

    let lines = logs.iter().flatten().chain(&further);
    let wordings =
        lines.map(|line| wording(&without_colours(&line.text).replace(log::HIDDEN_PATH, "")));
    let input = Input::Lines {
        is_past: true,
        wordings: wordings.collect(),
    };
    facts.resources.monitoring.take(facts.name(), input);
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_stop_before_a_requested_start_is_a_period_of_goodbyes() {
        let stop = |left_at: u64, restarts: u64| {
            let unit = Properties::parse(&format!(
                "ActiveExitTimestampMonotonic={left_at}\nInactiveExitTimestampMonotonic=52000000\n\
                 NRestarts={restarts}\n"
            ));
            requested_stop(&unit, Timestamp::from_secs(1000))
        };
        let period = Timestamp::from_secs(1050)..Timestamp::from_secs(1052);
        assert_eq!(stop(50_000_000, 0), Some(period));

        // The last words before a crash are its cause, and a first start follows no stop.
        assert_eq!((stop(50_000_000, 1), stop(0, 0)), (None, None));
    }
}
