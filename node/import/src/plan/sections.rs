//! Writes one check as a section of Hale's configuration.

use crate::commands::base_name;
use crate::inventory::{Check, Http, Target};
use crate::report::Section;
use crate::secrets;
use hale_model::ConfigDuration;
use serde_json::{Map, Value, json};
use std::time::Duration;

/// The longest time limit that a check can have.
const MAX_TIMEOUT: Duration = Duration::from_secs(60);
/// Hale's default for `failures`.
const MIN_FAILURES: u32 = 2;
/// Where the output expects the secrets that it does not print.
const SECRETS_DIRECTORY: &str = "/etc/hale/secrets";

const HEALTH: &str = "[[telemetry.health]]";
const CHECKS: &str = "[[telemetry.checks]]";

pub(super) fn of(check: &Check, name: &str, service: Option<&str>) -> Section {
    let mut section = Section::new(match check.target.needs_service() {
        true => HEALTH,
        false => CHECKS,
    });
    section
        .comments
        .push(format!("From {}", check.line.place()));
    section.comments.extend(check.notes.iter().cloned());
    section.set("name", name);
    section.set("service", service);

    match &check.target {
        Target::Http(http) => add_request(&mut section, http, name),
        Target::Tcp {
            host,
            port,
            protocol,
        } => {
            section.set("tcp", hale_host::address::join(host, *port));
            let protocol = match protocol.as_deref() {
                Some("redis") => Some("redis"),
                Some("memcache") => Some("memcached"),
                _ => None,
            };
            section.set("speaks", protocol);
        }
        Target::Unix(socket) => section.set("unix", socket),
        Target::Program { argv, user } => {
            section.set("argv", argv);
            section.set("user", user);
        }
        Target::FileAge { file, limit } => {
            // A heartbeat is late after its period plus its grace, and Monit allows no grace.
            section.set("file", file);
            section.set("every", ConfigDuration(*limit));
            section.set("grace", "0s");
            return section;
        }
    }

    add_timing(&mut section, check);
    section
}

/// Returns whether a check needs `sudo`, which Hale's unit forbids with `NoNewPrivileges`.
pub(super) fn uses_sudo(check: &Check) -> bool {
    let Target::Program { argv, .. } = &check.target else {
        return false;
    };
    let mut words = argv.iter().flat_map(|word| word.split_whitespace());
    words.any(|word| base_name(word) == "sudo")
}

/// Adds a request. Its secrets go to files, which the operator must create.
fn add_request(section: &mut Section, http: &Http, name: &str) {
    section.set("http", http.url.as_str());
    section.set("method", http.is_head.then_some("HEAD"));
    section.set("expect_status", http.status);
    section.set("expect_body", &http.body);

    let mut headers = Map::new();
    let mut header_files = Map::new();
    for (header, value) in &http.headers {
        if secrets::may_be_in_header(header) {
            let file = format!("{SECRETS_DIRECTORY}/{name}.{}", super::slug(header));
            section
                .tasks
                .push(format!("write the value of the header {header} to {file}"));
            header_files.insert(header.clone(), json!(file));
        } else {
            headers.insert(header.clone(), json!(value));
        }
    }
    let unless_empty = |table: Map<String, Value>| Some(table).filter(|table| !table.is_empty());
    section.set("headers", unless_empty(headers));
    section.set("header_files", unless_empty(header_files));

    if let Some(username) = &http.username {
        let file = format!("{SECRETS_DIRECTORY}/{name}.password");
        section.tasks.push(format!("write the password to {file}"));
        section.set("username", username);
        section.set("password_file", file);
    }
}

fn add_timing(section: &mut Section, check: &Check) {
    section.set("interval", check.interval.map(ConfigDuration));
    let timeout = check.timeout.map(|timeout| timeout.min(MAX_TIMEOUT));
    section.set("timeout", timeout.map(ConfigDuration));
    if let Some(original) = check.timeout.filter(|timeout| *timeout > MAX_TIMEOUT) {
        let original = ConfigDuration(original);
        section.comments.push(format!(
            "Its time limit was {original}. Hale allows at most 1m."
        ));
    }

    let failures = check.failures;
    match check.target {
        _ if failures <= MIN_FAILURES => {}
        Target::Program { .. } => section.comments.push(format!(
            "The source waited for {failures} failures. Hale confirms a program's failure once."
        )),
        _ => section.set("failures", failures),
    }
}
