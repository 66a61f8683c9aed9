//! Turns the checks in a case's `hale.toml` into shell commands.

use serde_json::Value;
use std::collections::BTreeMap;

/// Returns the commands that test each configured service, by its unit.
pub(super) fn by_unit(config: &Value) -> BTreeMap<String, Vec<String>> {
    let services = config["services"].as_object().cloned().unwrap_or_default();
    let mut units: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut add = |service: &str, commands: Vec<String>| {
        let usual = match service {
            "redis" => "redis-server",
            "mysql" => "mariadb",
            other => other,
        };
        let unit = config["services"][service]["unit"]
            .as_str()
            .unwrap_or(usual);
        let unit = unit.trim_end_matches(".service").to_owned();
        units.entry(unit).or_default().extend(commands);
    };
    for (name, settings) in &services {
        add(name, endpoints(settings));
    }
    let only = services.keys().next().filter(|_| services.len() == 1);
    for kind in ["health", "checks", "postgres", "redis", "mysql"] {
        for entry in config["telemetry"][kind].as_array().into_iter().flatten() {
            let (default, commands) = match kind {
                "health" => (None, endpoints(entry)),
                "checks" => (
                    only.map(String::as_str),
                    vec![limited(entry, "5s", &words(&entry["argv"]))],
                ),
                "postgres" => (Some("postgresql"), postgres(entry)),
                "redis" => (Some(kind), vec![redis(entry)]),
                _ => {
                    let query = format!("mysql {} -e 'SELECT 1'", words(&entry["connect"]));
                    (Some(kind), vec![limited(entry, "5s", &query)])
                }
            };
            if let Some(service) = entry["service"].as_str().or(default) {
                add(service, commands);
            }
        }
    }
    units
}

/// Returns the probes of a `[services.NAME]` or `[[telemetry.health]]`.
fn endpoints(entry: &Value) -> Vec<String> {
    let probe = |(key, value): (&String, &Value)| {
        let value = words(value);
        let command = match key.as_str() {
            "health_url" | "http" | "url" => {
                let status = entry.get("expect_status").map_or("'[23]..'".into(), words);
                format!("curl -sk -o /dev/null -w '%{{http_code}}' {value} | grep -x {status}")
            }
            "tcp" => format!("socat -u /dev/null TCP:{value}"),
            "unix" => format!("socat -u /dev/null UNIX-CONNECT:{value}"),
            "pid_file" => format!("ps -p \"$(head -n 1 {value})\""),
            _ => return None,
        };
        Some(limited(entry, "2s", &command))
    };
    entry
        .as_object()
        .into_iter()
        .flatten()
        .filter_map(probe)
        .collect()
}

fn postgres(entry: &Value) -> Vec<String> {
    let mut options = "-d postgres".to_owned();
    for (key, flag) in [
        ("url", 'd'),
        ("dbname", 'd'),
        ("host", 'h'),
        ("port", 'p'),
        ("user", 'U'),
    ] {
        options.extend(
            entry
                .get(key)
                .map(|value| format!(" -{flag} {}", words(value))),
        );
    }
    let file = entry.get("password_file").map_or("/dev/null".into(), words);
    let login = format!("env PGPASSWORD=\"$(cat {file})\" psql -Xw {options} -c 'SELECT 1'");
    [format!("pg_isready {options}"), login]
        .map(|command| limited(entry, "5s", &command))
        .into()
}

fn redis(entry: &Value) -> String {
    let server = match entry["address"].as_str().unwrap_or("127.0.0.1:6379") {
        socket if socket.starts_with('/') => format!("-s {}", quoted(socket)),
        address => format!("-u redis://{}", quoted(address)),
    };
    limited(
        entry,
        "2s",
        &format!("redis-cli {server} ping | grep -E 'PONG|NOAUTH'"),
    )
}

/// Applies the entry's timeout to a command.
fn limited(entry: &Value, default: &str, command: &str) -> String {
    let limit = entry["timeout"].as_str().unwrap_or(default);
    format!("timeout -s KILL {} {command}", limit.replace("ms", "e-3"))
}

fn words(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::Array(items) => items.iter().map(words).collect::<Vec<_>>().join(" "),
        Value::String(text) => quoted(text),
        other => quoted(&other.to_string()),
    }
}

pub(super) fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn each_check_tests_the_unit_of_its_service() {
        let units = by_unit(&json!({
            "services": { "shop": { "unit": "web.service" } },
            "telemetry": {
                "redis": [{ "address": "127.0.0.1:6380" }],
                "checks": [
                    { "service": "shop", "argv": ["test", "it's", "!=", "a b"] },
                    { "argv": ["sleep", "60"], "timeout": "10ms" },
                ],
            },
        }));
        assert!(units["redis-server"][0].contains("6380"));
        let passes = |probe: &String| {
            let mut shell = std::process::Command::new("sh");
            shell.arg("-c").arg(probe).status().unwrap().success()
        };
        assert_eq!(
            units["web"].iter().map(passes).collect::<Vec<_>>(),
            [true, false]
        );
    }
}
