//! Reads Docker through its socket, and only while the daemon serves it. systemd starts the daemon
//! for any other connection, even for one that arrives while it shuts down.

use super::state::{network_of, orchestrator, text};
use super::{
    Container, Engine, MAX_LISTED, MAX_RESPONSE_BYTES, Member, Reference, State, not_found, now,
};
use crate::proc::{self, net};
use crate::{Optional, ReadError, blocking, files, path};
use hale_model::sync::lock;
use serde_json::Value;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;

const SOCKET: &str = "/run/docker.sock";
const TIMEOUT: Duration = Duration::from_secs(6);
/// A stop waits for the container.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(120);
/// The same for the transfer of an image.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(300);
/// The length of the header that precedes each part of a multiplexed log.
const FRAME_HEADER_BYTES: usize = 8;
/// From this release on, the daemon remembers a log's size and misses a cut (moby/moby#45728).
const FIRST_WITH_LOG_SIZE: u32 = 23;
/// How much is read from the end of a log's file.
const LOG_END_BYTES: usize = 1 << 20;

/// The daemon's process, and the number and inode of its listening socket.
static LISTENER: Mutex<Option<(i32, i32, u64)>> = Mutex::new(None);

/// Returns whether a daemon holds the socket. This blocks.
pub(super) fn is_serving() -> Result<bool, ReadError> {
    if path::is_absent(SOCKET) {
        return Ok(false);
    }
    let known = *lock(&LISTENER);
    if let Some((pid, number, inode)) = known
        && proc::of(pid)
            .descriptor(number)
            .is_ok_and(|d| d.socket_inode() == Some(inode))
    {
        return Ok(true);
    }
    let listening = net::listening_unix_paths()?;
    let is_it = |inode: &u64| {
        listening
            .get(inode)
            .is_some_and(|p| p.ends_with("run/docker.sock"))
    };
    for pid in proc::select(|pid| Ok(proc::of(pid).name()? == "dockerd"))? {
        let descriptors = match proc::of(pid).descriptors() {
            // A member of the group `docker` may use the socket without seeing who holds it.
            Err(ReadError::Denied(_)) => return Ok(true),
            other => other.optional()?.unwrap_or_default(),
        };
        for descriptor in descriptors {
            if let Some(inode) = descriptor.socket_inode().filter(is_it) {
                *lock(&LISTENER) = Some((pid, descriptor.number, inode));
                return Ok(true);
            }
        }
    }
    Ok(false)
}

async fn get(resource: &str) -> Result<Vec<u8>, ReadError> {
    send("GET", resource, "").await
}

pub(super) async fn send(method: &str, resource: &str, json: &str) -> Result<Vec<u8>, ReadError> {
    let limit = if method == "GET" {
        TIMEOUT
    } else {
        CHANGE_TIMEOUT
    };
    let head = head(method, resource, "application/json", json.len() as u64);
    let response = exchange(limit, |mut stream| async move {
        stream.write_all((head + json).as_bytes()).await?;
        read_rest(stream).await
    });
    body(&response.await?).map(<[u8]>::to_vec)
}

/// Writes the body of a response to a file.
pub(super) async fn download(resource: &str, file: std::fs::File) -> Result<(), ReadError> {
    let request = head("GET", resource, "application/json", 0);
    let response = exchange(TRANSFER_TIMEOUT, |mut stream| async move {
        stream.write_all(request.as_bytes()).await?;
        let (mut stream, mut head) = (BufReader::new(stream), vec![]);
        while !head.ends_with(b"\r\n\r\n") && stream.read_until(b'\n', &mut head).await? > 0 {}

        let mut file = tokio::fs::File::from_std(file);
        tokio::io::copy_buf(&mut stream, &mut file).await?;
        file.flush().await.map(|()| head)
    });
    body(&Box::pin(response).await?).map(drop)
}

/// Posts an archive.
pub(super) async fn upload(resource: &str, file: std::fs::File) -> Result<(), ReadError> {
    let response = exchange(TRANSFER_TIMEOUT, |mut stream| async move {
        let request = head(
            "POST",
            resource,
            "application/x-tar",
            file.metadata()?.len(),
        );
        stream.write_all(request.as_bytes()).await?;
        tokio::io::copy(&mut tokio::fs::File::from_std(file), &mut stream).await?;
        read_rest(stream).await
    });
    body(&Box::pin(response).await?).map(drop)
}

/// With HTTP/1.0, the body of the response is not chunked and ends with the connection.
fn head(method: &str, resource: &str, kind: &str, length: u64) -> String {
    format!(
        "{method} {resource} HTTP/1.0\r\nHost: docker\r\nContent-Type: {kind}\r\nContent-Length: {length}\r\n\r\n"
    )
}

async fn read_rest(stream: UnixStream) -> std::io::Result<Vec<u8>> {
    let mut response = vec![];
    let mut bounded = stream.take(MAX_RESPONSE_BYTES as u64);
    bounded.read_to_end(&mut response).await?;
    Ok(response)
}

/// Uses one connection to the daemon.
async fn exchange<F: Future<Output = std::io::Result<Vec<u8>>>>(
    limit: Duration,
    talk: impl FnOnce(UnixStream) -> F,
) -> Result<Vec<u8>, ReadError> {
    if !blocking(is_serving).await?? {
        return Err(ReadError::Absent("Docker is not running".into()));
    }

    let talk = async { talk(path::connect(SOCKET).await?).await };
    let late = || format!("Docker did not respond within {} s", limit.as_secs());
    let response = tokio::time::timeout(limit, talk).await;
    let response = response.map_err(|_| ReadError::TimedOut(late()))?;
    response.map_err(|e| ReadError::io(SOCKET, &e))
}

/// Returns the body of a successful response.
pub(super) fn body(response: &[u8]) -> Result<&[u8], ReadError> {
    let end = response.windows(4).position(|bytes| bytes == b"\r\n\r\n");
    let end = end.ok_or_else(|| ReadError::malformed("Docker's response", "it is incomplete"))?;
    let (head, body) = response.split_at(end + 4);
    let head = String::from_utf8_lossy(head);
    let status = head.split(' ').nth(1).unwrap_or_default();
    if ["200", "201", "204", "304"].contains(&status) {
        return Ok(body);
    }
    let error = json(body).unwrap_or_default();
    let message = text(&error["message"]).unwrap_or("no reason is given");
    let message = format!("Docker responds with status {status}: {message}");
    Err(match status {
        "404" => ReadError::Absent(message),
        "401" | "403" => ReadError::Denied(message),
        _ => ReadError::Unreadable(message),
    })
}

pub(super) fn json(bytes: &[u8]) -> Result<Value, ReadError> {
    serde_json::from_slice(bytes).map_err(|e| ReadError::malformed("Docker's response", e))
}

pub(super) async fn inspect(name: &str) -> Result<Container, ReadError> {
    let inspected = json(&get(&format!("/containers/{name}/json")).await?)?;
    let status = text(&inspected["State"]["Status"]).map(State::parse);
    let beside = text(&inspected["HostnamePath"])
        .filter(|_| matches!(status, Some(State::Exited | State::Running)));
    let is_requested = match beside.zip(text(&inspected["Id"])) {
        Some((file, id)) => {
            let (file, id) = (file.to_owned(), id.to_owned());
            blocking(move || was_stop_requested(Path::new(&file), &id)).await?
        }
        None => None,
    };
    let container = Container::parse(Engine::Docker, &inspected, is_requested, now());
    let mut container = container
        .ok_or_else(|| ReadError::malformed("Docker's response", "it has no container"))?;
    if let Some(member) = container.compose.as_ref().filter(|_| !container.is_server) {
        container.is_job |= Box::pin(is_awaited(member)).await?;
    }
    match container.is_named(name) {
        true => Ok(container),
        false => Err(not_found(name)),
    }
}

/// Returns whether another service of a project starts only after this one has ended, as after a
/// migration. Compose has created that one by then.
async fn is_awaited(member: &Member) -> Result<bool, ReadError> {
    let filter =
        serde_json::json!({"label": [format!("com.docker.compose.project={}", member.project())]});
    let filter = filter.to_string();
    let filter = percent_encoding::utf8_percent_encode(&filter, percent_encoding::NON_ALPHANUMERIC);
    let listed = json(&get(&format!("/containers/json?all=1&filters={filter}")).await?)?;
    let mut listed = listed.as_array().into_iter().flatten();
    Ok(listed.any(|other| member.is_awaited_by(&other["Labels"])))
}

/// Reads the flag by which the daemon implements `unless-stopped`. Its API lacks the flag, and it
/// keeps only the latest 256 events.
pub(super) fn was_stop_requested(file: &Path, id: &str) -> Option<bool> {
    stored(file, id)?["HasBeenManuallyStopped"].as_bool()
}

/// Reads the daemon's record of a container. `file` is in the directory of this or another one.
pub(super) fn stored(file: &Path, id: &str) -> Option<Value> {
    let record = file.parent()?.parent()?.join(id).join("config.v2.json");
    json(&path::read(record).ok()?).ok()
}

pub(super) async fn running() -> Result<Vec<Container>, ReadError> {
    let listed = json(&get("/containers/json").await?)?;
    let listed = listed.as_array().into_iter().flatten();
    let unowned = listed.filter(|entry| orchestrator(&entry["Labels"]).is_none());
    let ids: Vec<&str> = unowned.filter_map(|entry| text(&entry["Id"])).collect();
    inspect_each(&ids).await
}

async fn inspect_each(ids: &[&str]) -> Result<Vec<Container>, ReadError> {
    let mut containers = vec![];
    for id in ids.iter().take(MAX_LISTED) {
        containers.extend(Box::pin(inspect(id)).await.optional()?);
    }
    Ok(containers)
}

/// Returns the running containers that use another container's network.
pub(super) async fn guests() -> Result<Vec<Container>, ReadError> {
    let listed = json(&get("/containers/json").await?)?;
    let listed = listed.as_array().into_iter().flatten();
    let guests = listed.filter(|entry| network_of(entry).is_some());
    let ids: Vec<&str> = guests.filter_map(|entry| text(&entry["Id"])).collect();
    inspect_each(&ids).await
}

/// Describes what the daemon could no longer do after the cut of a log that it writes.
pub(crate) async fn harm_of_cut(log: &str) -> Result<Option<String>, ReadError> {
    // The daemon may also write a log of its own.
    let Some(id) = files::name(log).strip_suffix("-json.log") else {
        return Ok(None);
    };
    let about = json(&get("/version").await?)?;
    let version = text(&about["Version"]).unwrap_or("of this version");
    if !remembers_log_size(version) {
        return Ok(None);
    }

    let reference = Reference {
        engine: Some(Engine::Docker),
        name: id.to_owned(),
    };
    let name = Box::pin(reference.inspect()).await?.name;
    Ok(Some(format!(
        "on Docker {version}, a cut breaks `docker logs --tail` and `--follow` until you run \
         `docker restart {name}`"
    )))
}

/// A version without a number is taken for a recent one.
fn remembers_log_size(version: &str) -> bool {
    let major = version.split('.').next().and_then(|it| it.parse().ok());
    major.is_none_or(|major: u32| major >= FIRST_WITH_LOG_SIZE)
}

/// Returns the last lines of a large `json-file` log as the API does. This blocks.
fn end_of_log(file: &Path, max_lines: usize) -> Option<String> {
    let end = files::read_end(file, LOG_END_BYTES).filter(|it| it.len() == LOG_END_BYTES)?;
    let line = |record: &[u8]| {
        let record = json(record).ok()?;
        let (time, line) = (record["time"].as_str()?, record["log"].as_str()?);
        Some(format!("{time} {}\n", line.trim_end()))
    };
    let newest_first = end.rsplit(|byte| *byte == b'\n').filter_map(line);
    let lines = Vec::from_iter(newest_first.take(max_lines));
    Some(lines.into_iter().rev().collect())
}

pub(super) async fn log(container: &Container, max_lines: usize) -> Result<String, ReadError> {
    // A large log may have been cut, after which a request for its tail makes the daemon spin.
    if let Some(file) = container.json_log.clone()
        && let Some(lines) = blocking(move || end_of_log(&file, max_lines)).await?
    {
        return Ok(lines);
    }

    let query = format!("stdout=1&stderr=1&timestamps=1&tail={max_lines}");
    let bytes = get(&format!("/containers/{}/logs?{query}", container.id)).await?;
    Ok(match container.has_terminal {
        true => String::from_utf8_lossy(&bytes).into_owned(),
        false => demultiplex(&bytes),
    })
}

/// Returns the frames of both streams as lines. A header ends with the length of its frame.
pub(super) fn demultiplex(mut bytes: &[u8]) -> String {
    let mut lines = String::new();
    while let Some((&[.., a, b, c, d], rest)) = bytes.split_first_chunk::<FRAME_HEADER_BYTES>() {
        let length = u32::from_be_bytes([a, b, c, d]) as usize;
        let (frame, rest) = rest.split_at(length.min(rest.len()));
        lines += String::from_utf8_lossy(frame).trim_end();
        lines.push('\n');
        bytes = rest;
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_daemon_before_release_23_notices_a_cut() {
        let versions = ["20.10.24+dfsg1", "23.0.0", "26.1.5+dfsg1", "dev"];
        assert_eq!(versions.map(remembers_log_size), [false, true, true, true]);
    }

    #[test]
    fn the_end_of_a_large_log_is_read_from_its_file() {
        let root = tempfile::tempdir().unwrap();
        let end = |count: usize| {
            let record = |n| format!("{{\"log\":\"line {n}\\n\",\"time\":\"T\"}}\n");
            let text = String::from_iter((0..count).map(record)) + "{\"log\":\"hal";
            let file = files::create(root.path(), "a-json.log", text.as_bytes(), 0);
            end_of_log(Path::new(&file), 2)
        };
        assert_eq!(end(50_000).unwrap(), "T line 49998\nT line 49999\n");
        assert_eq!(end(10), None);
    }
}
