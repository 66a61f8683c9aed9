//! The calls of Supervisor's XML-RPC interface that Hale makes (<http://supervisord.org/api.html>).

use super::{State, Status};
use crate::clients::mysql::xml::unescape;
use hale_model::Timestamp;
use std::path::Path;

fn call(method: &str, numbers: &[i32]) -> Vec<u8> {
    let parameters = Vec::from_iter(
        numbers
            .iter()
            .map(|n| format!("<param><value><int>{n}</int></value></param>")),
    )
    .concat();
    let body = format!(
        "<methodCall><methodName>supervisor.{method}</methodName><params>{parameters}</params></methodCall>"
    );
    let length = body.len();
    format!(
        "POST /RPC2 HTTP/1.0\r\nContent-Type: text/xml\r\nContent-Length: {length}\r\n\r\n{body}"
    )
    .into()
}

pub(super) fn request() -> Vec<u8> {
    call("getAllProcessInfo", &[])
}

/// Returns the end of Supervisor's own log.
pub(super) async fn log(socket: &Path) -> Option<String> {
    let response = super::exchange(socket, &call("readLog", &[-16_384, 0]), complete).await;
    response.ok().map(|(log, _)| log)
}

fn complete(response: &[u8]) -> Option<String> {
    Some(
        String::from_utf8_lossy(
            response
                .trim_ascii_end()
                .strip_suffix(b"</methodResponse>")?,
        )
        .into(),
    )
}

/// Parses a complete response. Values have `<` escaped, so every tag is the server's own.
pub(crate) fn parse(response: &[u8]) -> Option<Vec<Status>> {
    complete(response)?
        .split("<struct>")
        .skip(1)
        .map(program)
        .collect()
}

fn program(members: &str) -> Option<Status> {
    let text = |name: &str| {
        let value = members
            .split_once(&format!("<name>{name}</name>"))?
            .1
            .split_once("<value><")?
            .1;
        Some(unescape(value.split_once('>')?.1.split_once('<')?.0))
    };
    let number = |name: &str| text(name)?.parse::<i32>().ok();
    let (name, group) = (text("name")?, text("group")?);
    // Supervisor sets this error for an exit status that the program's `exitcodes` do not list.
    let has_crashed = !text("spawnerr")?.is_empty();
    let ended_at = number("stop").filter(|at| *at > 0);
    let ended_at = ended_at.map(|at| Timestamp::from_secs(at.into()));
    Some(Status {
        state: match text("statename")?.as_str() {
            "RUNNING" => State::Running,
            "STARTING" => State::Starting,
            "STOPPED" | "STOPPING" => State::Stopped,
            "BACKOFF" | "FATAL" => State::Looping,
            "EXITED" if !has_crashed => State::Finished,
            _ => State::Down,
        },
        is_left_down: text("statename")? == "EXITED",
        pids: Vec::from_iter(number("pid")),
        logs: ["stderr_logfile", "stdout_logfile"]
            .into_iter()
            .filter_map(text)
            .map(Into::into)
            .collect(),
        ended_at,
        name: if name == group {
            name
        } else {
            format!("{group}:{name}")
        },
        ..Status::default()
    })
}
