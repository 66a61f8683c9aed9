//! Finds the runs and jobs among processes, without any I/O.

use super::{Job, Member, Owners, Schedules};
use hale_model::pattern::Pattern;
use hale_model::redact;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;

/// The names of the programs and units that start scheduled jobs.
const SCHEDULERS: [&str; 6] = ["anacron", "atd", "cron", "crond", "cronie", "fcron"];
/// Also ends a cycle, which reused PIDs can produce.
const MAX_ANCESTORS: usize = 64;
const MAX_COMMAND_CHARS: usize = 160;

static SHELL: Pattern = Pattern::new(r"^(\S*/)?(ba|da)?sh -l?c\s+");
static REDIRECTIONS: Pattern = Pattern::new(r"(\s+[12&]?>>?\s*\S+)+$");
/// The key keeps a job's ID from revealing anything about a secret in its command.
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

type Members = BTreeMap<i32, Member>;

struct Run<'a> {
    /// Its oldest process.
    leader: &'a Member,
    pids: Vec<i32>,
}

/// Attributes the processes. `command_of` returns the command line of one.
pub(super) fn all(
    members: Members,
    schedules: &Schedules,
    command_of: &dyn Fn(i32) -> String,
) -> Owners {
    let mut by_command: BTreeMap<(u32, String), Vec<Run<'_>>> = BTreeMap::new();
    for run in runs(&members, schedules) {
        let command = SHELL.replace(&command_of(run.leader.process.pid), "");
        let key = (run.leader.uid, REDIRECTIONS.replace(&command, ""));
        by_command.entry(key).or_default().push(run);
    }
    let (mut jobs, mut job_ids) = (BTreeMap::new(), BTreeMap::new());
    for ((_, command), runs) in by_command {
        if let Some((id, job)) = job(&command, &runs, schedules) {
            let pids = runs.iter().flat_map(|run| &run.pids);
            job_ids.extend(pids.map(|pid| (*pid, id.clone())));
            jobs.insert(id, job);
        }
    }
    Owners {
        members,
        jobs,
        job_ids,
    }
}

fn runs<'a>(members: &'a Members, schedules: &Schedules) -> Vec<Run<'a>> {
    let mut runs: BTreeMap<(&str, i32), Run<'a>> = BTreeMap::new();
    for member in members.values().filter(|m| !is_scheduler(m)) {
        let leader = first_ancestor(member, members);
        let unit = leader.unit.as_deref().unwrap_or_default();
        // With pam_systemd, cron's runs are in session scopes and not in its unit.
        let is_run = members
            .get(&leader.process.parent)
            .is_some_and(is_scheduler)
            || SCHEDULERS.contains(&unit.trim_end_matches(".service"))
            || schedules.timers.contains_key(unit)
            || schedules.transient_units.contains(unit);
        if !is_run || leader.process.has_terminal {
            continue;
        }
        let run = runs.entry((unit, leader.process.session));
        let run = run.or_insert(Run {
            leader,
            pids: vec![],
        });
        run.pids.push(member.process.pid);
        if leader.process.started_ticks < run.leader.process.started_ticks {
            run.leader = leader;
        }
    }
    runs.into_values().collect()
}

/// Any user can choose a process's name, so only root's count.
fn is_scheduler(member: &Member) -> bool {
    let is_named = |name: &&str| member.process.name.eq_ignore_ascii_case(name);
    member.uid == 0 && SCHEDULERS.iter().any(is_named)
}

/// Returns the highest ancestor within the same unit and below any scheduler.
fn first_ancestor<'a>(member: &'a Member, members: &'a Members) -> &'a Member {
    let mut highest = member;
    for _ in 0..MAX_ANCESTORS {
        match members.get(&highest.process.parent) {
            Some(parent) if parent.unit == member.unit && !is_scheduler(parent) => highest = parent,
            _ => break,
        }
    }
    highest
}

/// Returns the job of some runs with its ID, or `None` if they may be daemons.
fn job(command: &str, runs: &[Run<'_>], schedules: &Schedules) -> Option<(String, Job)> {
    let leader = runs.first().filter(|_| !command.is_empty())?.leader;
    let (user, unit) = (&leader.user, leader.unit.as_deref().unwrap_or("cron"));
    let entries = schedules.entries.iter().filter(|e| e.starts(user, command));
    let source = match (
        schedules.timers.get(unit),
        entries.max_by_key(|e| e.is_at_boot),
    ) {
        (Some(timer), _) => timer.as_str(),
        (None, Some(entry)) if entry.is_at_boot => return None,
        (None, Some(entry)) => entry.table.as_str(),
        (None, None) => unit,
    };
    let is_scheduled = source != unit || !schedules.transient_units.contains(unit);
    if !is_scheduled && runs.len() == 1 {
        return None;
    }
    let printable = redact::output(command).replace(char::is_control, " ");
    let shown: String = printable.chars().take(MAX_COMMAND_CHARS).collect();
    let id = match shown == command {
        true => format!("({user}) {shown}"),
        false => format!("({user}, {:08x}) {shown}", HASHER.hash_one(command) as u32),
    };
    let job = Job {
        command: shown,
        source: source.to_owned(),
        runs: runs.len(),
        is_scheduled,
        uid: leader.uid,
    };
    Some((id, job))
}
