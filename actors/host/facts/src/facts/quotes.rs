//! Reads the log lines that a page quotes: those that a service, or what it depends on, never wrote while
//! it worked.

mod choice;

use super::{Facts, log, snapshots};
use choice::Quote;
use hale_host::log_lines::{Author, Line};
use hale_host::text::excerpt;
use hale_host::{ReadError, Target, time};
use hale_model::log_meaning::is_os_error;
use hale_model::pattern::Pattern;
use hale_monitor::{Input, Monitor, wording};
use hale_services::served::without_colours;

const MAX_QUOTES: usize = 3;
/// The most dependencies whose logs one measurement reads.
const MAX_DEPENDENCIES: usize = 3;

/// A web server's error about one request. What the client has sent follows it.
static REQUEST_ERROR: Pattern = Pattern::new(r", client: |\[client ");
static REQUEST_DETAILS: Pattern = Pattern::new(r", (client|referer): .*");

/// Returns up to 3 lines, masked and each with its source. The cause's own quote counts as one.
///
/// # Errors
/// If the service's own log cannot be read.
pub async fn of(facts: &Facts, dependencies: &[Facts]) -> Result<Vec<String>, ReadError> {
    let cause = facts.cause().await?.cloned().unwrap_or_default();
    let room = MAX_QUOTES - usize::from(cause.evidence.is_some());
    let quoted = cause.evidence.as_deref().map(wording);

    let mut own = Box::pin(select(facts)).await?;
    own.retain(|quote| Some(wording(&quote.text)) != quoted);

    // A dependency's complaint says more than the further lines of its client.
    let (mut others, mask) = (vec![], snapshots::mask_of(facts).await);
    for dependency in dependencies.iter().take(MAX_DEPENDENCIES) {
        let dependency = facts.about(Target {
            settings: dependency.target().settings.clone(),
            incident: serde_json::json!({ "opened_at": log::opened_at(facts.target()) }),
        });
        let mut found = Box::pin(select(&dependency)).await.unwrap_or_default();
        found.retain(|quote| quote.is_complaint);

        // A server's error often repeats what its client has sent.
        for quote in &mut found {
            quote.text = mask.apply(&quote.text);
        }
        others.extend(describe(&dependency, &found).await);
    }
    others.truncate(room - usize::from(own.iter().any(|quote| quote.is_complaint)));
    own.truncate(room - others.len());
    Ok([describe(facts, &own).await, others].concat())
}

/// Returns a service's telling lines, best first.
async fn select(facts: &Facts) -> Result<Vec<Quote>, ReadError> {
    let log = facts.log().await?.cloned().unwrap_or_default();
    let start = log::outage_start(facts.target(), log.since);
    let further = Box::pin(log::of_open_files(facts, start, &log.of_outage)).await;
    let mut lines = quotable(facts, [log.of_outage, further].concat());
    lines.sort_by_key(|line| line.at);

    let monitoring = &facts.resources.monitoring;
    let is_usual = |text: &str| monitoring.read(facts.name(), |own| own.is_usual_line(text));

    let unit = facts.unit().await?;
    let container = super::container::in_place_of_unit(facts).await;
    let service = facts.service().await?.filter(|own| own.is_running);
    let loops = unit.is_some_and(|own| own.is_crash_looping)
        || container.is_some_and(|own| own.is_crash_looping);
    if let Some(service) = service.filter(|_| !loops) {
        // What a process logs while Hale's own restart ends it is no cause of the outage.
        let (now, is_changing) = (time::now(), unit.is_some_and(|own| own.is_changing));
        let age = service.age.filter(|_| !is_changing).unwrap_or_default();
        if let Some(treated_at) = monitoring.read(facts.name(), Monitor::treated_at) {
            lines.retain(|line| !(treated_at..now.minus(age)).contains(&line.at));
        }

        lines.retain(|line| is_usual(&line.text) == Some(false));
        return Ok(choice::of_running(&lines));
    }

    // A service that was asked to stop only says goodbye.
    let was_stopped =
        unit.is_some_and(|own| own.was_stopped) || container.is_some_and(|own| own.was_stopped);
    lines.retain(|line| !was_stopped && line.at >= log.since && is_usual(&line.text) != Some(true));
    Ok(choice::of_ended(&lines))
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

async fn describe(facts: &Facts, quotes: &[Quote]) -> Vec<String> {
    let mask = snapshots::mask_of(facts).await;
    let describe = |quote: &Quote| {
        let text = excerpt(&mask.apply(&REQUEST_DETAILS.replace(&quote.text, "")));
        match quote.count {
            1 => format!("{} logs: {text}", facts.name()),
            count => format!("{} logs, {count} times: {text}", facts.name()),
        }
    };
    quotes.iter().map(describe).collect()
}

/// Gives the monitor what the running process had logged before Hale began to read, such as the warnings
/// of its start.
pub(crate) async fn learn_past(facts: &Facts) -> Option<()> {
    let age = facts.service().await.ok()??.age?;
    let started_at = time::now().minus(age + std::time::Duration::from_secs(1));
    let logs = Box::pin(log::sources_since(facts, started_at)).await.ok()?;
    let further = Box::pin(log::of_open_files(facts, started_at, &[])).await;

    let lines = logs.iter().flatten().chain(&further);
    let wordings = lines.map(|line| wording(&without_colours(&line.text)));
    let input = Input::Lines {
        is_past: true,
        wordings: wordings.collect(),
    };
    facts.resources.monitoring.take(facts.name(), input);
    Some(())
}
