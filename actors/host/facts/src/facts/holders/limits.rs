//! The holders of memory and of processes, within the limits of the host, of the service's control
//! groups and of its user.

use super::share::{Party, Shortage};
use super::{Found, Holder, Survey, is_nearly_full};
use crate::facts::Facts;
use hale_host::account::Names;
use hale_host::owners::{Member, Owner, Owners};
use hale_host::proc::{self, capacity, sysctl, system};
use hale_host::{Optional, ReadError, blocking};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The processes that count against a limit.
#[derive(Debug)]
pub(super) enum Scope {
    Host,
    Group(PathBuf),
    User(u32),
}

/// The limits that apply to a service.
#[derive(Debug, Default)]
struct Placement {
    group: String,
    /// Its user's ID and `RLIMIT_NPROC`.
    user_limit: Option<(u32, u64)>,
}

pub(super) async fn holders(survey: &Survey<'_>) -> Found {
    let placement = placement(survey.facts).await?;
    let mut found = vec![];
    for (shortage, scope) in blocking(move || shortages(&placement)).await?? {
        let is_affected = match shortage.resource {
            "memory" => survey.is_affected(&["memory", "swap", "oom"]),
            _ => survey.is_affected(&["proc", "thread", "tasks", "load"]),
        };
        if is_affected {
            found.extend(within(&shortage, &scope, survey.owners().await?));
        }
    }
    Ok(found)
}

async fn placement(facts: &Facts) -> Result<Placement, ReadError> {
    // A master process may be root's, while its workers are limited.
    if let Some(pid) = facts.service().await?.and_then(|s| s.pids.last().copied())
        && let Some(found) = blocking(move || of_process(pid).if_visible()).await??
    {
        return Ok(found);
    }
    let Some(own) = facts.unit().await? else {
        return Ok(Placement::default());
    };

    // systemd's own group is in its root slice, which is not the kernel's root in every container.
    let init = proc::of(1)
        .systemd_group()
        .if_visible()?
        .unwrap_or_default();
    let root = init.strip_suffix("/init.scope").unwrap_or_default();
    Ok(Placement {
        group: format!("{root}{}", group_of_slice(own.shown.get("Slice"))),
        user_limit: Names::of_users()
            .id(&own.user)
            .zip(own.shown.number("LimitNPROCSoft")),
    })
}

/// Returns the control group of a slice. Each dash in its name adds a level (systemd.slice(5)).
pub(super) fn group_of_slice(slice: &str) -> String {
    let Some(name) = slice.strip_suffix(".slice").filter(|name| *name != "-") else {
        return String::new();
    };
    let ends = name.match_indices('-').map(|(at, _)| at);
    let levels = ends.chain([name.len()]).map(|end| &name[..end]);
    String::from_iter(levels.flat_map(|level| ["/", level, ".slice"]))
}

fn of_process(pid: i32) -> Result<Placement, ReadError> {
    let process = proc::of(pid);
    Ok(Placement {
        group: process.systemd_group()?,
        user_limit: Some(process.status()?.ruid).zip(process.limits()?.processes),
    })
}

/// Returns the limits that are nearly reached. That of a user is only a suspect, because the kernel
/// does not publish its count.
fn shortages(placement: &Placement) -> Result<Vec<(Shortage, Scope)>, ReadError> {
    let mut found = vec![];
    let mut test =
        |resource: &'static str, (used, total): (u64, u64), whose: &str, scope: Scope| {
            if is_nearly_full(used, total) {
                let label = match resource {
                    "memory" => format!("of memory that {whose} may use"),
                    _ => format!("processes and threads that {whose} may have"),
                };
                found.push((
                    Shortage {
                        resource,
                        total,
                        label,
                    },
                    scope,
                ));
            }
        };
    let (memory, tasks) = (system::memory()?, u64::from(system::load()?.max));
    let available = memory.mem_available.unwrap_or(memory.mem_total);
    let used = memory.mem_total.saturating_sub(available);
    test("memory", (used, memory.mem_total), "the host", Scope::Host);
    let max_tasks = sysctl::number("kernel.pid_max")?.min(sysctl::number("kernel.threads-max")?);
    test("processes", (tasks, max_tasks), "the host", Scope::Host);
    // The root group has limits if the host is a container.
    for group in Path::new("/").join(&placement.group).ancestors() {
        let name = group.file_name().and_then(|name| name.to_str());
        for (resource, usage) in [
            ("memory", capacity::memory(group)?),
            ("processes", capacity::tasks(group)?),
        ] {
            if let Some(usage) = usage {
                test(
                    resource,
                    usage,
                    name.unwrap_or("the container"),
                    Scope::Group(group.into()),
                );
            }
        }
    }

    // A process that allows itself no children, as a login process does, is in a sandbox.
    let is_quota = |(uid, limit): &(u32, u64)| *uid != 0 && *limit > 1;
    if let Some((uid, limit)) = placement.user_limit.filter(is_quota) {
        let user = format!("the user {}", Names::of_users().get(uid));
        test("processes", (tasks, limit), &user, Scope::User(uid));
    }
    Ok(found)
}

pub(super) fn within(shortage: &Shortage, scope: &Scope, owners: &Owners) -> Vec<Holder> {
    let counts = |member: &&Member| match scope {
        Scope::Host => true,
        Scope::Group(group) => Path::new(&member.group).starts_with(group),
        Scope::User(uid) => member.uid == *uid,
    };
    // The processes of one owner usually map the same shared memory, so only the largest counts.
    let mut sums: BTreeMap<Owner, (u64, u64)> = BTreeMap::new();
    for member in owners.members.values().filter(counts) {
        let Some(owner) = owners.of(member.process.pid) else {
            continue;
        };
        let (own, shared) = sums.entry(owner).or_default();
        if shortage.resource == "memory" {
            *own = own.saturating_add(member.anonymous_bytes);
            *shared = member.shared_bytes.max(*shared);
        } else {
            *own += member.process.threads.max(1);
        }
    }
    if matches!(scope, Scope::User(_))
        && !is_nearly_full(sums.values().map(|(own, _)| *own).sum(), shortage.total)
    {
        return vec![];
    }
    let amounts = sums
        .into_iter()
        .map(|(owner, (own, shared))| (Party::Local(owner, None), own.saturating_add(shared)));
    shortage.largest(amounts.collect(), owners)
}
