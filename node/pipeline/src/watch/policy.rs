//! Decides when a fault of the cluster opens or resolves an incident, and which node reports it.
//!
//! [`Policy::on`] takes the time and a [`View`] and returns [`Effect`]s. An incident is stored before
//! its notification is queued and marked as reported afterwards, so a node that resumes after a crash
//! or an election finishes the report.

use hale_model::ledger::{FleetFault, FleetIncident, MAX_OPEN_FLEET_INCIDENTS};
use hale_model::{Digest, HostName, IncidentId, Timestamp};
use hale_storage::ballast;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// Time for which a host or the quorum must be missing. A crashed node restarts within it.
pub(super) const OUTAGE_DELAY: Duration = Duration::from_secs(15);
/// The same for a host that has just been admitted. Its node has yet to start.
const FIRST_START_DELAY: Duration = Duration::from_secs(90);
/// The same for a host that announced its stop, as before a reboot.
const RETURN_DELAY: Duration = Duration::from_secs(600);
/// Time for which any other fault must last. A playbook frees a full disk within it.
const FAULT_DELAY: Duration = Duration::from_secs(30);
/// Time for which a recovery must last.
const RECOVERY_DELAY: Duration = Duration::from_secs(5);
/// Time after the quorum returns in which no host counts as down, because gossip is catching up.
const QUORUM_SETTLE_DELAY: Duration = Duration::from_secs(10);
/// A disk with less free space is full. Releasing one part of the ballast stays below this.
pub(super) const MIN_FREE_BYTES: u64 = 96 << 20;
/// A full disk has recovered with this much free space, which exceeds the whole ballast. With a
/// higher threshold, the node would keep its own page open by reserving the ballast again.
const RECOVERED_FREE_BYTES: u64 = ballast::RESERVE_ABOVE_BYTES - ballast::FILE_BYTES;
/// The largest tolerated difference between two clocks.
const MAX_SKEW_MS: i64 = 5_000;
/// A skewed clock has recovered within this difference.
const RECOVERED_SKEW_MS: i64 = 3_000;
/// The longest time that an entry may wait for an archive.
const MAX_ARCHIVE_LAG: Duration = Duration::from_secs(60);

/// One node's view of the cluster.
#[derive(Debug, Clone)]
pub(super) struct View {
    pub(super) host: HostName,
    pub(super) has_quorum: bool,
    /// This node leads, and the ledger's rules let it store incidents.
    pub(super) may_store_shared: bool,
    /// Raft has stopped on this node, so it does not know whether there is a quorum.
    pub(super) is_ledger_stopped: bool,
    /// A maintenance window covers this host.
    pub(super) is_in_maintenance: bool,
    /// The members, including this node, in the same order on every node.
    pub(super) members: Vec<Member>,
    /// The hosts whose nodes report a stall.
    pub(super) stalled: BTreeSet<HostName>,
    /// The free space under the data directory, unless it is unknown or another incident covers it.
    pub(super) free_bytes: Option<u64>,
    /// While that is too little, the largest files there that were written recently.
    pub(super) growing_files: Vec<String>,
    /// For each voter, the milliseconds by which this node's clock is ahead of the voter's.
    pub(super) clock_offsets: Vec<Option<i64>>,
    pub(super) archives: Vec<Archive>,
    /// The outside signals on which no node can act. Only the leader looks for them.
    pub(super) undelivered: Vec<Undelivered>,
    /// The incidents in the ledger and those of this node.
    pub(super) incidents: Vec<FleetIncident>,
}

#[derive(Debug, Clone)]
pub(super) struct Member {
    pub(super) host: HostName,
    pub(super) is_alive: bool,
    pub(super) is_voter: bool,
    /// It was stopped on purpose, or a maintenance window covers its host.
    pub(super) is_excused: bool,
    /// Its only excuse is the stop, so it has [`RETURN_DELAY`] to come back.
    pub(super) is_away: bool,
    pub(super) is_ephemeral: bool,
}

impl Member {
    /// Returns whether its absence is a fault.
    pub(super) fn is_expected(&self) -> bool {
        !self.is_excused && !self.is_ephemeral
    }
}

#[derive(Debug, Clone)]
pub(super) struct Archive {
    /// The fault that a stall of this archive is.
    pub(super) fault: FleetFault,
    /// The time for which the oldest missing entry has waited, if one is missing.
    pub(super) lag: Option<Duration>,
    pub(super) error: Option<String>,
}

#[derive(Debug, Clone)]
pub(super) struct Undelivered {
    pub(super) id: Digest,
    /// The host that the signal names.
    pub(super) host: Option<HostName>,
    /// The host is a member, whose node may only be restarting.
    pub(super) is_for_member: bool,
    pub(super) is_critical: bool,
    pub(super) detail: String,
}

/// An action for the driver.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Effect {
    /// Stores an incident: in the ledger if its fault is shared, otherwise on this node.
    Store(FleetIncident),
    /// Queues the notification that an incident opened or resolved.
    Notify(FleetIncident),
}

/// The evidence about one fault. A fault without an entry is absent.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Finding {
    Present(String),
    /// Neither opens nor resolves an incident.
    Undecided,
}

/// The timers of one node.
#[derive(Debug)]
pub(super) struct Policy {
    started: Instant,
    quorum_since: Option<Instant>,
    present_since: BTreeMap<FleetFault, Instant>,
    absent_since: BTreeMap<IncidentId, Instant>,
    /// The members, except those that joined under this node's watch and were never seen alive.
    established: BTreeSet<HostName>,
    away: BTreeSet<HostName>,
}

impl Policy {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            started: now,
            quorum_since: None,
            present_since: BTreeMap::new(),
            absent_since: BTreeMap::new(),
            established: BTreeSet::new(),
            away: BTreeSet::new(),
        }
    }

    /// Takes the current view. Followers keep the timers too, so an election delays nothing.
    pub(super) fn on(&mut self, now: Instant, at: Timestamp, view: &View) -> Vec<Effect> {
        self.quorum_since = view.has_quorum.then(|| self.quorum_since.unwrap_or(now));
        let is_first = self.established.is_empty();
        let is_established =
            |m: &&Member| is_first || m.is_alive || self.established.contains(&m.host);
        let established = view.members.iter().filter(is_established);
        self.established = established.map(|member| member.host.clone()).collect();
        let away = view
            .members
            .iter()
            .filter(|m| m.is_away)
            .map(|m| m.host.clone())
            .collect();
        // The ledger may learn of a return before gossip does.
        for host in std::mem::replace(&mut self.away, away).difference(&self.away) {
            self.present_since
                .remove(&FleetFault::HostDown(host.clone()));
        }
        let findings = findings(view, now - self.started);
        let mut effects = self.advance(now, at, view, &findings);
        effects.extend(self.open(now, at, view, findings));
        effects
    }

    /// Returns whether a fault or a recovery is being timed.
    pub(super) fn has_timers(&self) -> bool {
        !self.present_since.is_empty() || !self.absent_since.is_empty()
    }

    /// Reports and resolves the known incidents.
    fn advance(
        &mut self,
        now: Instant,
        at: Timestamp,
        view: &View,
        findings: &BTreeMap<FleetFault, Finding>,
    ) -> Vec<Effect> {
        let (mut effects, before) = (vec![], std::mem::take(&mut self.absent_since));
        for incident in view.incidents.iter().filter(|i| owns(view, &i.fault)) {
            let mut next = incident.clone();
            if !incident.is_reported {
                next.is_reported = true;
                effects.extend([Effect::Notify(incident.clone()), Effect::Store(next)]);
            } else if incident.is_open() && !findings.contains_key(&incident.fault) {
                let since = before.get(&incident.id).copied().unwrap_or(now);
                self.absent_since.insert(incident.id.clone(), since);
                if now - since >= RECOVERY_DELAY {
                    (next.resolved_at, next.is_reported) = (Some(at), false);
                    effects.push(Effect::Store(next));
                }
            }
        }
        effects
    }

    /// Opens an incident for each fault that has lasted long enough.
    fn open(
        &mut self,
        now: Instant,
        at: Timestamp,
        view: &View,
        findings: BTreeMap<FleetFault, Finding>,
    ) -> Vec<Effect> {
        // A recovery is reported before the next occurrence of its fault.
        let active = view.incidents.iter();
        let active = active.filter(|i| i.is_open() || !i.is_reported);
        let active: BTreeSet<&FleetFault> = active.map(|i| &i.fault).collect();
        let is_settled = self
            .quorum_since
            .is_some_and(|t| now - t >= QUORUM_SETTLE_DELAY);
        let (mut effects, before) = (vec![], std::mem::take(&mut self.present_since));
        for (fault, finding) in findings {
            let Finding::Present(detail) = finding else {
                continue;
            };
            let since = before.get(&fault).copied().unwrap_or(now);
            self.present_since.insert(fault.clone(), since);
            let lasted = now - since;
            let signal = (view.undelivered.iter()).find(|s| fault == FleetFault::Undelivered(s.id));
            let is_due = match &fault {
                FleetFault::Undelivered(_) if signal.is_some_and(|s| !s.is_for_member) => true,
                FleetFault::HostDown(host) if self.away.contains(host) => {
                    lasted >= RETURN_DELAY && is_settled
                }
                FleetFault::HostDown(host) if !self.established.contains(host) => {
                    lasted >= FIRST_START_DELAY && is_settled
                }
                FleetFault::HostDown(_) => lasted >= OUTAGE_DELAY && is_settled,
                FleetFault::QuorumLost | FleetFault::Stalled(_) => lasted >= OUTAGE_DELAY,
                _ => lasted >= FAULT_DELAY,
            };
            // A storm of outside signals leaves room for the cluster's own faults, and warnings
            // leave room for critical alerts.
            let quarters = signal.map_or(4, |s| if s.is_critical { 3 } else { 2 });
            let room = MAX_OPEN_FLEET_INCIDENTS * quarters / 4;
            let has_room = !fault.is_shared() || active.len() + effects.len() < room;
            if is_due && has_room && owns(view, &fault) && !active.contains(&fault) {
                let host = signal.and_then(|s| s.host.as_ref()).unwrap_or(&view.host);
                let incident = incident(fault, host, detail, at.minus(lasted));
                effects.push(Effect::Store(incident));
            }
        }
        effects
    }
}

fn owns(view: &View, fault: &FleetFault) -> bool {
    view.may_store_shared || !fault.is_shared()
}

fn incident(
    fault: FleetFault,
    reporter: &HostName,
    detail: String,
    at: Timestamp,
) -> FleetIncident {
    let host = match &fault {
        FleetFault::HostDown(host) | FleetFault::Stalled(host) => host,
        _ => reporter,
    };
    let entropy = Digest::of(format!("{fault:?} {host} {}", at.as_millis()).as_bytes()).short();
    FleetIncident {
        id: IncidentId::at(at, u32::from_str_radix(&entropy, 16).unwrap_or_default()),
        host: host.clone(),
        fault,
        detail,
        opened_at: at,
        resolved_at: None,
        is_reported: false,
    }
}

fn findings(view: &View, uptime: Duration) -> BTreeMap<FleetFault, Finding> {
    let mut all = vec![
        (FleetFault::QuorumLost, quorum(view)),
        (FleetFault::DiskFull, disk(view)),
        (FleetFault::ClockSkew, clock(&view.clock_offsets)),
    ];
    let archives = view.archives.iter();
    all.extend(archives.map(|a| (a.fault.clone(), archive(a, uptime))));
    let missing = view.members.iter().filter(|member| !member.is_alive);
    all.extend(missing.map(|m| (FleetFault::HostDown(m.host.clone()), Some(host_down(m)))));
    let finding = |signal: &Undelivered| Some(Finding::Present(signal.detail.clone()));
    let signals = view.undelivered.iter();
    all.extend(signals.map(|signal| (FleetFault::Undelivered(signal.id), finding(signal))));
    let found = all.into_iter().filter_map(|(fault, finding)| {
        let is_excused =
            view.is_in_maintenance && !fault.is_shared() && fault != FleetFault::QuorumLost;
        Some((
            fault,
            finding.map(|f| if is_excused { Finding::Undecided } else { f })?,
        ))
    });
    let stalls = view
        .stalled
        .iter()
        .map(|host| (FleetFault::Stalled(host.clone()), stall(view, host)));
    found.chain(stalls).collect()
}

/// One working voter reports a stall. It bypasses the ledger, whose leader may be the stalled node.
fn stall(view: &View, host: &HostName) -> Finding {
    let works = |m: &&Member| m.is_voter && m.is_alive && !view.stalled.contains(&m.host);
    let is_reporter = match view.members.iter().find(works) {
        Some(voter) => voter.host == view.host,
        None => !view.members.is_empty() && *host == view.host,
    };
    if !is_reporter || view.members.iter().any(|m| m.host == *host && m.is_excused) {
        return Finding::Undecided;
    }
    Finding::Present(
        "A part of the node has not responded for over a minute, so faults on this host may be \
         neither fixed nor reported. Next: `hale status`"
            .into(),
    )
}

fn host_down(member: &Member) -> Finding {
    let state = match member.is_expected() {
        true => "The host does not respond and did not announce a stop".to_owned(),
        false if member.is_away && !member.is_ephemeral => format!(
            "Its node stopped cleanly and has not returned within {}",
            hale_model::human::span(RETURN_DELAY)
        ),
        false => return Finding::Undecided,
    };
    Finding::Present(format!(
        "{state}, so nothing on it is monitored or \
         remediated. Next: `hale members`; if it is gone for good, `hale remove {}`",
        member.host
    ))
}

fn quorum(view: &View) -> Option<Finding> {
    if view.has_quorum || view.members.len() < 2 {
        return None;
    }
    let voters = || view.members.iter().filter(|member| member.is_voter);
    let missing: Vec<&Member> = voters().filter(|voter| !voter.is_alive).collect();
    if view.is_ledger_stopped || quorum_reporter(view) != Some(&view.host) {
        return Some(Finding::Undecided);
    }
    let names: Vec<&str> = missing.iter().map(|voter| voter.host.as_str()).collect();
    // The voters that did not announce a stop may be working behind a partition.
    if missing.iter().filter(|voter| !voter.is_away).count() > voters().count() / 2 {
        return Some(Finding::Present(format!(
            "{}, or the others are down; these voters do not respond: {}. No playbook can run here. Next: `hale members` on another host",
            super::wording::CUT_OFF,
            names.join(", ")
        )));
    }
    let cause = match names.is_empty() {
        true => "all voters respond, but none leads".to_owned(),
        false => format!("these voters do not respond: {}", names.join(", ")),
    };
    Some(Finding::Present(format!(
        "No playbook can run and no record can be written; {cause}. Next: `hale members`; if they \
         are gone for good, `hale recover`"
    )))
}

/// Returns the one survivor that reports a lost quorum: the first voter, or else the first node.
fn quorum_reporter(view: &View) -> Option<&HostName> {
    let alive = || view.members.iter().filter(|member| member.is_alive);
    // A non-voter that has lost all other non-voters too is probably cut off itself, and the leader
    // reports it as down. That cannot be the cause if it knows that a majority of the voters stopped.
    let voters = || view.members.iter().filter(|member| member.is_voter);
    let is_explained = voters().filter(|v| v.is_excused).count() > voters().count() / 2;
    let is_lost = |member: &Member| !member.is_alive && !member.is_voter && !member.is_excused;
    let is_cut_off = alive().count() == 1 && view.members.iter().any(is_lost) && !is_explained;
    let other = alive().next().filter(|_| !is_cut_off);
    let voter = alive().find(|member| member.is_voter);
    voter.or(other).map(|member| &member.host)
}

fn disk(view: &View) -> Option<Finding> {
    let files = match view.growing_files.join(", ") {
        none if none.is_empty() => none,
        files => format!(". Largest files written recently: {files}"),
    };
    match view.free_bytes {
        Some(RECOVERED_FREE_BYTES..) => None,
        Some(free @ ..MIN_FREE_BYTES) => Some(Finding::Present(format!(
            "The disk of the data directory has {} MiB free. Without space the node cannot take \
             leases or write records{files}. Next: free at least {} MiB",
            free >> 20,
            (RECOVERED_FREE_BYTES - free).div_ceil(1 << 20)
        ))),
        _ => Some(Finding::Undecided),
    }
}

/// Blames this node's clock only if a majority of the voters disagree with it in one direction.
pub(super) fn clock(offsets: &[Option<i64>]) -> Option<Finding> {
    let mut known: Vec<i64> = offsets.iter().flatten().copied().collect();
    known.sort_unstable();
    let is_majority = |matches: fn(i64) -> bool| {
        known.iter().filter(|offset| matches(**offset)).count() > offsets.len() / 2
    };
    if is_majority(|offset| (-RECOVERED_SKEW_MS..=RECOVERED_SKEW_MS).contains(&offset)) {
        return None;
    }
    let direction = match () {
        () if is_majority(|offset| offset > MAX_SKEW_MS) => "ahead of",
        () if is_majority(|offset| offset < -MAX_SKEW_MS) => "behind",
        () => return Some(Finding::Undecided),
    };
    let seconds = (known.get(known.len() / 2)?.unsigned_abs() + 500) / 1000;
    Some(Finding::Present(format!(
        "The clock is {seconds} s {direction} those of the voters, so this host's records have \
         wrong times and its maintenance windows shift. Next: `timedatectl status`"
    )))
}

fn archive(archive: &Archive, uptime: Duration) -> Option<Finding> {
    let lag = archive.lag?;
    if lag > MAX_ARCHIVE_LAG {
        let cause = archive
            .error
            .as_deref()
            .unwrap_or("no upload has succeeded");
        return Some(Finding::Present(format!(
            "New audit entries have not been archived for over {} s: {cause}. Next: `hale audit \
             archive check`",
            MAX_ARCHIVE_LAG.as_secs()
        )));
    }
    // The lag is measured from the node's start, so a short one proves nothing at first.
    let is_unproven = archive.error.is_some() || uptime < MAX_ARCHIVE_LAG * 2;
    is_unproven.then_some(Finding::Undecided)
}

#[cfg(test)]
mod tests;
