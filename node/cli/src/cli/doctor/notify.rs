//! Checks the settings that decide whether the right pages arrive.

use super::{Finding, Verdict};
use hale_config::Config;
use hale_storage::data_dir::predates_urgency;
use std::path::Path;

pub(super) fn check(config: Option<&Config>, data_dir: &Path) -> Vec<Finding> {
    let Some(config) = config else {
        return vec![];
    };
    let notify = &config.notify;
    let fix = "correct the setting, reload the node and run `hale notify test`";
    let warnings = notify.warnings().into_iter();
    let warnings = warnings.map(|warning| Finding::new(Verdict::Warning, warning, fix));
    let every_anomaly = match notify.every_anomaly {
        Some(true) => Some(Finding::ok(
            "every anomaly is sent, as every_anomaly requests",
        )),
        None if predates_urgency(data_dir) => Some(Finding::new(
            Verdict::Warning,
            "every anomaly is sent, because an earlier release created the data directory",
            "in [notify], set every_anomaly to false to page only for measured harm, or to true",
        )),
        _ => None,
    };
    let all = paging(config).into_iter().chain(warnings);
    all.chain(every_anomaly).collect()
}

/// Warns if the node can page no one. The notifiers of other members do not help it.
fn paging(config: &Config) -> Option<Finding> {
    let gap = config.notify.paging_gap(&config.telemetry.tags)?;
    Some(Finding::new(
        Verdict::Warning,
        format!("this node can page no one, because {gap}"),
        "give every node a [notify] section that sends pages, reload it and run `hale notify test`",
    ))
}
