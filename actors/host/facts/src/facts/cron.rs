//! `facts.cron`: the crontabs that the cron daemon ignores.

use super::{Facts, Read};
use futures_util::future::try_join_all;
use hale_host::journal::Query;
use hale_host::tool::{self, Tool, journal};
use hale_host::{Optional, blocking, proc};
use hale_model::pattern::Pattern;
use serde::Serialize;
use std::collections::BTreeSet;

const MAX_LINES: usize = 1000;
const MAX_USERS: usize = 32;

static TABLE_EVENT: Pattern = Pattern::new(r"^\(([\w.@\\-]{1,64})\) (ORPHAN|RELOAD) ");

/// The cron daemon. Absent unless it is the main process of the target's unit.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Cron {
    /// The users whose crontabs it ignores because it could not look them up, at most 32.
    pub ignored_users: Vec<String>,
    /// Those of them that still do not exist.
    pub unknown_users: Vec<String>,
    /// Whether running jobs survive a restart of the unit, according to its `KillMode=`.
    pub jobs_survive_restart: bool,
}

pub(super) async fn read(facts: &Facts) -> Read<Cron> {
    let Some(unit) = facts.unit().await? else {
        return Ok(None);
    };
    let pid = i32::try_from(unit.main_pid).unwrap_or(0);
    let main = blocking(move || proc::of(pid).stat().optional()).await??;
    if !main.is_some_and(|process| ["cron", "crond"].contains(&process.name.as_str())) {
        return Ok(None);
    }
    // Jobs log to the same unit, so only the daemon's own lines count.
    let query = Query::latest(MAX_LINES).this_boot();
    let query = query.matching(&[
        &format!("_PID={pid}"),
        &format!("_SYSTEMD_UNIT={}", unit.name),
    ]);
    let log = journal().messages(&query).await?;
    let ignored_users = ignored_users(&log);
    let unknown = try_join_all(ignored_users.iter().map(|user| if_unknown(user))).await?;
    let shown = tool::show(&[&unit.name], "KillMode").await?;
    Ok(Some(Cron {
        unknown_users: unknown.into_iter().flatten().collect(),
        ignored_users,
        jobs_survive_restart: shown
            .iter()
            .any(|u| ["process", "none"].contains(&u.get("KillMode"))),
    }))
}

/// Looks a user up in all of the host's databases, such as LDAP.
async fn if_unknown(user: &str) -> Read<String> {
    let found = Tool::GetentPasswd.run(&["--", user]).await?;
    Ok((found.exit != Some(0)).then(|| user.to_owned()))
}

fn ignored_users(log: &str) -> Vec<String> {
    let mut users = BTreeSet::new();
    for line in log.lines() {
        match TABLE_EVENT.groups(line)[..] {
            [user, "ORPHAN"] => users.insert(user),
            [user, _] => users.remove(user),
            _ => false,
        };
    }
    users
        .into_iter()
        .take(MAX_USERS)
        .map(str::to_owned)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crontab_is_ignored_until_it_is_reloaded() {
        let start = "(CRON) INFO (pidfile fd = 3)\n(rep) ORPHAN (no passwd entry)\n\
                     (CRON) INFO (Running @reboot jobs)\n";
        assert_eq!(ignored_users(start), ["rep"]);
        assert!(ignored_users(&format!("{start}(rep) RELOAD (crontabs/rep)\n")).is_empty());
    }
}
