//! `hale playbook ls --unattended`: what may run by itself on this host.

use super::super::out::{Out, Style};
use super::{CliError, Client, Exit};
use hale_api::PlaybookRow;
use hale_model::ServiceName;
use hale_support::text::clean;
use std::collections::BTreeMap;
use std::process::ExitCode;

pub(super) async fn list(client: &Client, out: &Out) -> Exit {
    let mut rows: Vec<PlaybookRow> = client.list("/v1/playbooks", "playbooks").await?;
    if rows.iter().any(|row| row.unattended_for.is_none()) {
        return Err(CliError::usage(
            "the node is too old for --unattended",
            "upgrade it, or read the column UNATTENDED of `hale playbook ls`",
        ));
    }
    rows.retain(|row| row.unattended_for.iter().any(|uses| !uses.is_empty()));
    out.value(&rows)?;
    // Playbooks with the same services share a section, so that each is read once.
    let mut sections: BTreeMap<Vec<&str>, Vec<&PlaybookRow>> = BTreeMap::new();
    for row in &rows {
        let services = row
            .unattended_for
            .iter()
            .flatten()
            .map(|on| on.service.as_ref());
        let names = services.map(|name| name.map_or("the host", ServiceName::as_str));
        sections.entry(names.collect()).or_default().push(row);
    }
    for (services, rows) in sections.iter_mut().rev() {
        out.line(out.paint(Style::Bold, &format!("For {}", services.join(", "))))?;
        rows.sort_by_key(|row| &row.group);
        for row in rows {
            let group = row.group.as_deref().unwrap_or_default();
            out.line(clean(&format!("  {} ({group}, {})", row.name, row.impact)))?;
            out.wrapped("    ", &clean(&describe(row)))?;
        }
        out.line("")?;
    }
    out.line(match rows.is_empty() {
        true => "No playbook runs without approval on this host.",
        false => "Each runs only if its checks and the safety guards pass. An alert or an error that names another\nproduct also enables that product's playbooks.",
    })?;
    Ok(ExitCode::SUCCESS)
}

fn describe(row: &PlaybookRow) -> String {
    let summary = row.summary.as_ref().unwrap_or(&row.description);
    let held = row
        .unattended_for
        .iter()
        .flatten()
        .map(|on| &on.steps_needing_approval);
    match held
        .min_by_key(|steps| steps.len())
        .filter(|steps| !steps.is_empty())
    {
        Some(steps) => format!("{summary} These steps need approval: {}.", steps.join(", ")),
        None => summary.clone(),
    }
}
