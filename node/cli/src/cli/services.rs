//! `hale services`: which services work, and what Hale covers of each.

use super::cluster_summary::names;
use super::error::CliError;
use super::out::{Out, Style, Table, ago, many, plain};
use super::{Client, Exit, ok_unless};
use clap::Args;
use hale_api::identity::Identity;
use hale_api::{
    Handling, Incidents, PlannedRemedy, ServiceCoverage, ServiceGroup, ServiceInstance,
    ServiceList, ServiceVerdict,
};
use hale_model::{HostName, OutcomeStatus, ServiceName};
use hale_support::text::clean;

/// The number of fixes, and of deploys, that are shown.
const MAX_RECENT: usize = 5;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale services                    every service in the cluster, failing ones first
  hale services shop               its verdict and evidence, and what Hale would do for it
  hale services shop --host web-1 --verbose

The list shows what the sensors last saw. With a name, each host also examines that service, and
--verbose adds your own playbooks and those for its product.

Exits with 1 if a service in your scope is failing, or its host does not respond.")]
pub(crate) struct ServicesArgs {
    /// Show this service in detail
    service: Option<ServiceName>,
    /// Show only this host
    #[arg(long, value_name = "NAME")]
    host: Option<HostName>,
}

pub(super) async fn run(args: ServicesArgs, client: &Client, out: &Out) -> Exit {
    let path = ServiceList::path(args.host.as_ref(), args.service.as_ref());
    let list: ServiceList = client.get(&path).await?;
    out.value(&list)?;
    let exit = ok_unless(list.services.iter().any(ServiceInstance::is_down));
    if out.json {
        return Ok(exit);
    }

    if list.services.is_empty() {
        out.line("Hale watches no service here. `hale discover` shows what it finds on a host.")?;
    } else if args.service.is_some() {
        list.by_content()
            .iter()
            .try_for_each(|group| print_detail(group, out))?;
        out.wrapped("", Handling::CAVEAT)?;
    } else {
        print_list(&list, out)?;
    }

    let filters = path.split_once('?').map_or("", |(_, filters)| filters);
    let path = format!("/v1/incidents?state=resolved&{filters}");
    print_recent(&list, &client.get(&path).await?, out)?;
    if args.service.is_none() && !list.services.is_empty() {
        out.line("")?;
        out.hint("`hale services NAME` shows what Hale sees of a service, and what it would do")?;
        out.hint("`hale watch` gives a service a check")?;
    }
    if args.host.is_none() {
        print_scope(client, out).await?;
    }
    Ok(exit)
}

/// Says if the token hides a part of the cluster, which the exit code then ignores too.
async fn print_scope(client: &Client, out: &Out) -> Result<(), CliError> {
    let Identity { scope, .. } = client.get("/v1/whoami").await?;
    if scope.is_everything() {
        return Ok(());
    }
    out.hint(&format!(
        "Your token covers only {scope}; set HALE_TOKEN to another one for the whole cluster"
    ))
}

fn style(verdict: ServiceVerdict) -> Style {
    match verdict {
        ServiceVerdict::Fails => Style::Bad,
        ServiceVerdict::Doubtful | ServiceVerdict::Unknown => Style::Warn,
        ServiceVerdict::Stopped => Style::Plain,
        ServiceVerdict::Works | ServiceVerdict::Serves => Style::Good,
    }
}

fn print_list(list: &ServiceList, out: &Out) -> Result<(), CliError> {
    let mut table =
        Table::new(["SERVICE", "VERDICT", "ON", "CHECK", "EVIDENCE"]).with_flexible_end();
    for group in list.by_service() {
        let (worst, total) = (group.worst, group.total);
        let hosts = match group.hosts[..] {
            [host] if total == 1 => host.to_string(),
            [host] => format!("{host}, of {total} hosts"),
            _ => format!("{} of {total} hosts", group.hosts.len()),
        };
        let verdict = (worst.verdict.label().into(), style(worst.verdict));
        table.row([
            plain(&worst.service),
            verdict,
            plain(hosts),
            checked(list, &worst.service),
            plain(clean(&worst.reason)),
        ]);
    }
    table.print(out)
}

/// Says whether the team checks a service. A host that gives no verdict does not say that either.
fn checked(list: &ServiceList, service: &ServiceName) -> (String, Style) {
    let known = list.services.iter().filter(|one| {
        one.service == *service
            && (one.verdict != ServiceVerdict::Unknown || !one.checks.is_empty())
    });
    let (with, without): (Vec<_>, Vec<_>) = known.partition(|one| !one.checks.is_empty());
    match (with.len(), without.len()) {
        (0, 0) => plain("-"),
        (0, _) => ("no".into(), Style::Dim),
        (_, 0) => plain("yes"),
        (some, others) => (format!("on {some} of {}", some + others), Style::Warn),
    }
}

fn print_detail(group: &ServiceGroup<'_>, out: &Out) -> Result<(), CliError> {
    let (one, hosts) = (
        group.worst,
        Vec::from_iter(group.hosts.iter().copied().cloned()),
    );
    let verdict = out.paint(style(one.verdict), one.verdict.label());
    out.line(format!(
        "{} on {}: {verdict}",
        one.service,
        names(&hosts, out)
    ))?;
    out.fact("because", &clean(&one.reason))?;
    if let Some(id) = &one.incident {
        out.fact("incident", &format!("`hale why {id}`"))?;
    }

    if let Some(coverage) = &one.coverage {
        if !coverage.evidence.is_empty() {
            out.fact("sees", &clean(&coverage.evidence.join(", ")))?;
        }
        for gap in &coverage.blind_spots {
            out.fact("blind spot", &clean(gap))?;
        }
        print_plan(coverage, out)?;
    }
    out.line("")
}

/// Prints the consent for a service, and what Hale would do for it.
pub(super) fn print_plan(coverage: &ServiceCoverage, out: &Out) -> Result<(), CliError> {
    if let Some(consent) = &coverage.consent {
        out.fact("consent", &clean(&consent.to_string()))?;
    }

    let further = &coverage.further_remedies;
    let shown = coverage
        .remedies
        .iter()
        .chain(further.iter().filter(|_| out.verbose));
    print_remedies(shown.collect(), out)?;
    if !out.verbose && !further.is_empty() {
        let count = many(further.len() as u64, "more playbook", "more playbooks");
        out.line(format!("\n--verbose lists {count} for this service."))?;
    }
    Ok(())
}

fn print_remedies(mut remedies: Vec<&PlannedRemedy>, out: &Out) -> Result<(), CliError> {
    remedies.sort_by_key(|remedy| remedy.handling);
    for same in remedies.chunk_by(|a, b| a.handling == b.handling) {
        out.line(format!(
            "\n{}",
            out.paint(Style::Bold, same[0].handling.heading())
        ))?;
        for remedy in same {
            let reason = remedy
                .reason
                .as_ref()
                .map(|why| format!(": {why}"))
                .unwrap_or_default();
            let note = out.paint(
                Style::Dim,
                &clean(&format!("({}{reason})", remedy.playbook)),
            );
            out.wrapped("  - ", &format!("{} {note}", clean(&remedy.summary)))?;
        }
    }
    Ok(())
}

fn print_recent(list: &ServiceList, incidents: &Incidents, out: &Out) -> Result<(), CliError> {
    let fixed = incidents
        .incidents
        .iter()
        .filter(|row| row.outcome == Some(OutcomeStatus::Success) && row.resolved_at.is_some());
    let fixes = fixed.filter_map(|row| {
        Some((
            row.opened_at,
            format!("{} fixed: {}", row.playbook.as_ref()?, row.title),
        ))
    });
    let deploys = list
        .deploys
        .iter()
        .map(|deploy| (deploy.started_at, deploy.summary()));

    for (title, lines) in [
        ("Latest fixes", Vec::from_iter(fixes)),
        ("Latest deploys", deploys.collect()),
    ] {
        if !lines.is_empty() {
            out.line(format!("\n{}", out.paint(Style::Bold, title)))?;
        }
        for (at, text) in lines.into_iter().take(MAX_RECENT) {
            out.wrapped(&format!("  {:<11} ", ago(at)), &clean(&text))?;
        }
    }
    Ok(())
}
