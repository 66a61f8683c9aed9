//! Reads a database's role in replication, for its snapshot.

mod clustered;
mod mysql;
mod postgres;
mod redis;

use crate::facts::Facts;
use hale_host::clients::{Error, Refusal, is_server};
use hale_host::proc::{self, Process};
use hale_host::{ReadError, reading, systemd};
use hale_model::sync::lock;
use hale_snapshots::known_good::DataRole;
use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Mutex;
use std::time::Duration;

const QUERY_TIMEOUT: Duration = Duration::from_secs(3);
/// The most replicas that a role names.
const MAX_REPLICAS: usize = 32;
/// The most rejected logins that are remembered.
const MAX_REJECTED_LOGINS: usize = 64;

/// Returns the role of a data store that Hale knows, or `None` for any other service.
///
/// # Errors
/// If the server is down, or does not show its role.
pub async fn read(facts: &Facts) -> Result<Option<DataRole>, ReadError> {
    let is = |product| is_server(facts.target(), product);
    let mut role = if is("postgresql") {
        Box::pin(postgres::read(facts)).await?
    } else if is("mysql") {
        Box::pin(mysql::read(facts)).await?
    } else if is("redis") {
        Box::pin(redis::read(facts)).await?
    } else {
        return Box::pin(clustered::read(facts)).await;
    };
    role.replicas = role.replicas.into_iter().take(MAX_REPLICAS).collect();
    Ok(Some(role))
}

/// Returns the service's oldest process that has one of the names, and its children.
pub(super) async fn processes(
    facts: &Facts,
    names: &'static [&'static str],
) -> Result<(Process, Vec<i32>), ReadError> {
    let unit = facts.target().text("unit").filter(|_| systemd::is_booted());
    let unit = unit.map(str::to_owned);
    let pids = match unit {
        Some(_) => vec![],
        None => facts
            .service()
            .await?
            .map(|s| s.pids.clone())
            .unwrap_or_default(),
    };
    let find = move || {
        let named = proc::select(|pid| Ok(names.contains(&proc::of(pid).name()?.as_str())))?;
        let all = proc::existing(&named)?;
        let is_own = |process: &&Process| match &unit {
            Some(unit) => proc::of(process.pid).is_in_unit(unit) == Ok(true),
            None => pids.contains(&process.pid),
        };
        let main = all
            .iter()
            .filter(is_own)
            .min_by_key(|p| (p.started_ticks, p.pid));
        let main = main.ok_or_else(|| unknown("it has no server process"))?;
        let children = all.iter().filter(|p| p.parent == main.pid).map(|p| p.pid);
        Ok((main.clone(), children.collect::<Vec<_>>()))
    };
    reading::scan("the server's processes", find).await
}

/// Runs a query, unless the server has rejected this login before. It logs each rejection.
pub(super) async fn unless_rejected<T>(
    login: impl Hash,
    query: impl Future<Output = Result<T, Error>>,
) -> Result<T, ReadError> {
    static REJECTED: Mutex<VecDeque<u64>> = Mutex::new(VecDeque::new());
    let mut hasher = DefaultHasher::new();
    login.hash(&mut hasher);
    let key = hasher.finish();
    if lock(&REJECTED).contains(&key) {
        return Err(unknown("the server has rejected the login"));
    }
    let result = query.await;
    if matches!(result, Err(Error::Connect(Refusal::Denied, _))) {
        let mut rejected = lock(&REJECTED);
        rejected.push_front(key);
        rejected.truncate(MAX_REJECTED_LOGINS);
    }
    result.map_err(unknown)
}

fn unknown(cause: impl std::fmt::Display) -> ReadError {
    ReadError::Unreadable(format!("failed to query the database: {cause}"))
}

/// Reads a text as each database's report of its role, and checks that it invents no replicas.
#[cfg(any(test, fuzzing))]
pub(crate) fn fuzzed(text: &str) {
    let titles = Vec::from_iter(text.lines().map(|title| (1, title.to_owned())));
    let batch = hale_host::clients::mysql::Batch {
        results: serde_json::from_str(text).unwrap_or_default(),
        errors: vec![],
    };
    let by_line = [
        Some(redis::of_info(&hale_host::clients::redis::parse_info(text))),
        redis::of_log(text, 7),
        postgres::of_titles(&titles).ok(),
    ];
    for role in by_line.into_iter().flatten() {
        assert!(role.replicas.len() <= titles.len());
    }
    assert!(mysql::parse(&batch).is_ok());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_rejected_login_is_not_tried_again() {
        for (login, refusal, is_tried) in
            [("a", Refusal::Denied, false), ("b", Refusal::Full, true)]
        {
            let refused = async { Err::<(), _>(Error::Connect(refusal, String::new())) };
            assert!(unless_rejected(login, refused).await.is_err());
            assert_eq!(
                unless_rejected(login, async { Ok(()) }).await.is_ok(),
                is_tried
            );
        }
    }
}
