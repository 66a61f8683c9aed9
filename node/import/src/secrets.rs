//! Recognizes the commands, addresses and headers that hold a secret.

use crate::commands::{base_name, option};
use hale_model::redact;
use serde_json::{Value, json};

/// The options with which monitoring plugins take a secret, by the start of the plugin's name.
const PLUGIN_OPTIONS: [(&str, char, &str); 14] = [
    ("check_curl", 'a', "authorization"),
    ("check_curl", 'b', "proxy-authorization"),
    ("check_http", 'a', "authorization"),
    ("check_http", 'b', "proxy-authorization"),
    ("check_ldap", 'P', "pass"),
    ("check_mongodb", 'p', "pass"),
    ("check_mysql", 'p', "password"),
    ("check_pgsql", 'p', "password"),
    ("check_radius", 'p', "password"),
    ("check_redis", 'x', "password"),
    ("check_smtp", 'P', "authpass"),
    ("check_snmp", 'A', "authpassword"),
    ("check_snmp", 'C', "community"),
    ("check_snmp", 'X', "privpasswd"),
];
/// The request headers whose values are printed. A key can be in a header of any other name.
const PLAIN_HEADERS: [&str; 10] = [
    "accept",
    "accept-encoding",
    "accept-language",
    "cache-control",
    "content-type",
    "host",
    "user-agent",
    "x-forwarded-for",
    "x-forwarded-host",
    "x-forwarded-proto",
];

/// Returns whether a command seems to hold a secret, also in a script that it passes to a shell.
pub(crate) fn in_command(argv: &[String]) -> bool {
    let scripts = argv.iter().filter(|word| !word.starts_with('-'));
    let mut scripts = scripts.filter_map(|word| shlex::split(word));
    in_words(argv) || scripts.any(|words| in_words(&words))
}

fn in_words(argv: &[String]) -> bool {
    let runs = |plugin: &str| argv.iter().any(|word| base_name(word).starts_with(plugin));
    let mut options = PLUGIN_OPTIONS.iter();
    options.any(|(plugin, letter, name)| runs(plugin) && option(argv, *letter, name).is_some())
        || has_named_secret(argv)
}

/// Applies Hale's rules for redaction. Those take any argument for a program, as after `sudo`, and
/// would find a password in `check_http -u /login -p 8080`. A plugin's options are therefore tested singly.
fn has_named_secret(argv: &[String]) -> bool {
    match argv.split_first() {
        Some((plugin, rest @ [_, _, ..])) if base_name(plugin).starts_with("check_") => {
            let mut options = rest.windows(2);
            options.any(|pair| is_redacted(&json!([plugin, pair[0], pair[1]])))
        }
        _ => is_redacted(&json!(argv)),
    }
}

pub(crate) fn in_url(url: &url::Url) -> bool {
    is_redacted(&json!(url.as_str()))
}

pub(crate) fn may_be_in_header(name: &str) -> bool {
    !PLAIN_HEADERS.contains(&name.to_ascii_lowercase().as_str())
}

fn is_redacted(value: &Value) -> bool {
    redact::value(value.clone()) != *value
}
