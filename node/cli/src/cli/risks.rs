//! `hale risks`: would the services survive a restart, a reboot and the next 2 weeks?

use super::out::{Out, Style, many};
use super::{Client, Exit, ok_unless};
use clap::Args;
use hale_api::RiskList;
use hale_model::{HostName, ServiceName};
use hale_support::text::clean;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale risks                                    every service in the cluster
  hale risks --host web-1 && systemctl reboot
  hale risks --host web-1 --service nginx && systemctl restart nginx

Each host examines its services when you ask. To accept a risk, add its ID to `silence_risks` in
[notify]. --verbose also lists the silenced risks.

Exits with 1 if there is a risk that is not silenced, or if something could not be examined.")]
pub(crate) struct RisksArgs {
    /// Examine only this host
    #[arg(long, value_name = "NAME")]
    host: Option<HostName>,
    /// Examine only this service and its disks
    #[arg(long, value_name = "NAME")]
    service: Option<ServiceName>,
}

pub(super) async fn run(args: RisksArgs, client: &Client, out: &Out) -> Exit {
    let list: RiskList = client
        .get(&RiskList::path(args.host.as_ref(), args.service.as_ref()))
        .await?;
    out.value(&list)?;
    let active = list.risks.iter().filter(|found| !found.is_silenced).count();
    let silenced = match list.risks.len() - active {
        0 => String::new(),
        count => format!("; {count} more silenced"),
    };
    out.line(format!(
        "Examined {}, and found {}{silenced}.",
        many(list.services.len() as u64, "service", "services"),
        many(active as u64, "risk", "risks")
    ))?;
    let groups = list
        .risks
        .chunk_by(|a, b| (&a.id, a.is_silenced) == (&b.id, b.is_silenced));
    for (first, others) in groups
        .filter_map(<[_]>::split_first)
        .filter(|(first, _)| out.verbose || !first.is_silenced)
    {
        let note = if first.is_silenced { " (silenced)" } else { "" };
        out.line(format!(
            "\n{}{note}",
            out.paint(Style::Warn, &first.risk.headline(&first.host))
        ))?;
        if !others.is_empty() {
            let hosts = Vec::from_iter(others.iter().map(|other| other.host.clone()));
            out.fact("also on", &super::cluster_summary::names(&hosts, out))?;
        }
        for (label, text) in [
            ("problem", &first.risk.problem),
            ("remedy", &first.risk.remedy),
            ("ID", &first.id),
        ] {
            out.fact(label, &clean(text))?;
        }
    }
    if active > 0 {
        out.line("\nTo accept a risk, add its ID to `silence_risks` in [notify].")?;
    }
    if list.truncated {
        out.warn("there are more risks; select a host or a service");
    }
    list.unexamined
        .iter()
        .for_each(|missing| out.warn(&clean(&missing.to_string())));
    Ok(ok_unless(active > 0 || !list.unexamined.is_empty()))
}
