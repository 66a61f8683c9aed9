//! `facts.haproxy`: HAProxy's own view of its load.

use super::{Facts, Read};
use hale_host::{blocking, path};
use serde::Serialize;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const DEFAULT_SOCKET: &str = "/run/haproxy/admin.sock";
const DEFAULT_CONFIG: &str = "/etc/haproxy/haproxy.cfg";
const DEFAULT_PID_FILE: &str = "/run/haproxy.pid";
const SOCKET_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_RESPONSE_BYTES: u64 = 1 << 20;
/// Asks for the statistics of the frontends only (management guide, 9.3).
const SHOW_FRONTENDS: &[u8] = b"show stat -1 1 -1\n";

/// HAProxy, from its runtime socket (`haproxy_socket`). Absent if the target is something else.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Haproxy {
    /// Whether the runtime socket responds.
    pub responds: bool,
    /// The HTTP requests of the last second on the busiest frontend.
    pub requests_per_second: u64,
    /// Whether the configuration changed after HAProxy wrote its PID file, so that a reload would
    /// apply the change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config_changed: Option<bool>,
}

pub(super) async fn read(facts: &Facts) -> Read<Haproxy> {
    let target = facts.target();
    let is_haproxy = facts
        .service()
        .await?
        .is_some_and(|s| s.product == "haproxy");
    if !is_haproxy && target.text("haproxy_socket").is_none() {
        return Ok(None);
    }
    let path = |key, default| PathBuf::from(target.text(key).unwrap_or(default));
    let socket = path("haproxy_socket", DEFAULT_SOCKET);
    let statistics = tokio::time::timeout(SOCKET_TIMEOUT, statistics(&socket)).await;
    let rate = statistics.ok().flatten().and_then(|csv| request_rate(&csv));
    let config = path("haproxy_conf", DEFAULT_CONFIG);
    let pid_file = path("pid_file", DEFAULT_PID_FILE);
    let changed = blocking(move || Some(last_change(&config)? > last_change(&pid_file)?));
    Ok(Some(Haproxy {
        responds: rate.is_some(),
        requests_per_second: rate.unwrap_or(0),
        config_changed: changed.await?,
    }))
}

async fn statistics(socket: &Path) -> Option<String> {
    let mut stream = path::connect(socket).await.ok()?;
    stream.write_all(SHOW_FRONTENDS).await.ok()?;
    let (mut text, mut response) = (String::new(), stream.take(MAX_RESPONSE_BYTES));
    response.read_to_string(&mut text).await.ok()?;
    Some(text)
}

fn request_rate(csv: &str) -> Option<u64> {
    let (header, rows) = csv.split_once('\n')?;
    let column = header.split(',').position(|name| name == "req_rate")?;
    let rate = |row: &str| row.split(',').nth(column)?.parse().ok();
    Some(rows.lines().filter_map(rate).max().unwrap_or(0))
}

/// Returns when a file, or a directory or one of its files, was last modified.
fn last_change(path: &Path) -> Option<SystemTime> {
    let modified = |path: &Path| path::metadata(path).ok()?.modified().ok();
    let entries = path::list(path).into_iter().flatten();
    let files = entries.filter_map(|entry| modified(&entry));
    files.chain(modified(path)).max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_request_rate_is_that_of_the_busiest_frontend() {
        // Some of the columns of HAProxy 2.6.
        let csv = "# pxname,svname,scur,slim,req_rate,req_rate_max,\n\
                   web,FRONTEND,40,40,12,40,\ndb,FRONTEND,2,500,,,\nstats,FRONTEND,0,500,1,1,\n\n";
        assert_eq!(request_rate(csv), Some(12));
        assert_eq!(request_rate("Permission denied\n\n"), None);
    }
}
