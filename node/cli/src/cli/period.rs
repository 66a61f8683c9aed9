//! The `--from` and `--until` options.

use super::CliError;
use clap::Args;
use hale_audit::log::Filter;
use hale_model::Timestamp;
use hale_support::now;
use std::time::Duration;

const DAY: Duration = Duration::from_secs(86_400);

/// A time range.
#[derive(Debug, Args)]
pub(super) struct PeriodArgs {
    /// Start: an RFC 3339 time, a date in UTC, or a duration ago such as 30d
    #[arg(long, visible_alias = "since", value_name = "TIME", value_parser = parse_start)]
    from: Option<Timestamp>,
    /// End, in the same forms; a date includes that day
    #[arg(long, value_name = "TIME", value_parser = |text: &str| parse(text, DAY, now()))]
    until: Option<Timestamp>,
}

/// Parses the start of a period.
pub(super) fn parse_start(text: &str) -> Result<Timestamp, String> {
    parse(text, Duration::ZERO, now())
}

/// Parses a time. A date stands for its start plus `into_day`.
fn parse(text: &str, into_day: Duration, now: Timestamp) -> Result<Timestamp, String> {
    let date = || {
        format!("{text}T00:00:00Z")
            .parse()
            .ok()
            .map(|start: Timestamp| start.plus(into_day))
    };
    let ago =
        || hale_model::duration::parse(text).map(|d| now.minus(d).max(Timestamp::from_millis(0)));
    let time = text.parse().ok().or_else(date).or_else(ago);
    time.ok_or_else(|| "use a time with a zone such as 2026-02-12T11:26:00Z, a date such as 2026-02-12, or a duration such as 30d".into())
}

impl PeriodArgs {
    /// Returns the range as a filter.
    pub(super) fn filter(&self) -> Result<Filter, CliError> {
        match self.from.zip(self.until) {
            Some((from, until)) if from >= until => Err(CliError::usage(
                format!("the time range from {from} until {until} is empty"),
                "choose a --from before --until",
            )),
            _ => Ok(Filter {
                from: self.from,
                until: self.until,
                ..Filter::default()
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_an_instant_a_date_or_a_duration_ago() {
        let now = "2026-03-10T12:00:00Z".parse().unwrap();
        let until = |text| parse(text, DAY, now).map(|at| at.to_string());
        assert_eq!(
            until("2026-02-12T12:26:00+01:00").unwrap(),
            "2026-02-12T11:26:00.000Z"
        );
        assert_eq!(until("2026-02-28").unwrap(), "2026-03-01T00:00:00.000Z");
        assert_eq!(until("36h").unwrap(), "2026-03-09T00:00:00.000Z");
        assert!(
            until("2026-02-12T11:26:00").is_err()
                && until("2026-02-30").is_err()
                && until("30").is_err()
        );
    }
}
