//! The briefing of an incident about the cluster.

use super::policy::Member;
use hale_model::Incident;
use hale_model::briefing::{Activity, Briefing, NextStep};
use hale_model::ledger::{FleetFault, FleetIncident};

/// Precedes the advice in a stored detail, which nodes of earlier releases show as it is.
const ADVICE: &str = ". Next: ";
/// Follows the sender's text in the detail of an undelivered report.
pub(super) const CANNOT_ACT: &str = ". Hale cannot act on ";
/// Starts the detail of a lost quorum that the other voters may still have.
pub(super) const CUT_OFF: &str = "This host is cut off";
/// The number of dead hosts that a page names.
const MAX_NAMED_HOSTS: usize = 5;

/// Says how many hosts are down, if it is more than one.
pub(super) fn dead_hosts(members: &[Member]) -> Option<String> {
    let dead = members.iter().filter(|m| !m.is_alive && m.is_expected());
    let mut names: Vec<&str> = dead.map(|member| member.host.as_str()).collect();
    let (count, total) = (names.len(), members.len());
    names.sort_unstable();
    names.truncate(MAX_NAMED_HOSTS);
    let more = match count - names.len() {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let names = names.join(", ");
    (count > 1).then(|| format!("{count} of {total} hosts are down: {names}{more}"))
}

/// Describes a stored incident, given its expanded form.
pub(super) fn briefing(stored: &FleetIncident, incident: &Incident) -> Briefing {
    let mut briefing = Briefing::of(incident, &Activity::Diagnosing);
    let detail = stored.detail.as_str();
    match (stored.is_open(), &stored.fault) {
        (false, FleetFault::Undelivered(_)) => {
            briefing.action = "saw the report end, or passed it on to its host".into();
        }
        (false, _) => {}
        (true, FleetFault::Undelivered(_)) => {
            let why = detail.rsplit_once(CANNOT_ACT).map_or("it", |(_, why)| why);
            briefing.action = format!(
                "cannot act on {}",
                why.replace(ADVICE, "; to change that: ")
            );
            briefing.next = next(stored);
        }
        (true, fault) => {
            let (cause, advice) = detail.rsplit_once(ADVICE).unwrap_or((detail, ""));
            briefing.cause = vec![cause.to_owned()];
            briefing.action = match fault {
                FleetFault::DiskFull => format!("needs a person to {advice}"),
                FleetFault::QuorumLost => "keeps monitoring and notifying".into(),
                FleetFault::Stalled(_) => {
                    "leaves the restart of the node to systemd or Kubernetes".into()
                }
                _ => "cannot fix this".into(),
            };
            briefing.next = next(stored);
        }
    }
    briefing.bounded()
}

fn next(stored: &FleetIncident) -> Vec<NextStep> {
    let host = &stored.host;
    let members = NextStep::new("hale members", "shows which hosts respond");
    let there = |command, what| vec![NextStep::new(command, format!("on {host}, shows {what}"))];
    match stored.fault {
        FleetFault::HostDown(_) => {
            let effect = "removes it from the cluster, if it is gone for good";
            vec![
                members,
                NextStep::new(format!("hale remove {host}"), effect),
            ]
        }
        FleetFault::QuorumLost if stored.detail.starts_with(CUT_OFF) => vec![NextStep::new(
            "hale members",
            "on another host, shows whether the rest of the cluster works",
        )],
        FleetFault::QuorumLost => {
            let effect = "explains how to go on if the voters are gone for good";
            vec![members, NextStep::new("hale recover --help", effect)]
        }
        FleetFault::Stalled(_) => there("journalctl --unit hale", "which part has stalled"),
        FleetFault::DiskFull => there("df -h", "the free space"),
        FleetFault::ClockSkew => there("timedatectl status", "whether the clock is synchronized"),
        FleetFault::BucketStalled(_) | FleetFault::DirectoryStalled(_) => {
            vec![NextStep::new(
                "hale audit archive check",
                "tests each archive",
            )]
        }
        FleetFault::Undelivered(_) => vec![members],
    }
}
