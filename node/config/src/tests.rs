use super::*;
use hale_model::ConfigDuration;
use std::path::Path;

fn read(text: &str) -> Result<Config, ConfigError> {
    Config::parse(Path::new("test"), text)?.settled("machine")
}

#[test]
fn the_sample_is_valid_with_and_without_its_commented_settings() {
    let sample = include_str!("../../../deploy/hale.toml");
    read(sample).unwrap();
    let all: String = sample
        .lines()
        .map(|l| l.strip_prefix("#! ").unwrap_or(l).to_owned() + "\n")
        .collect();
    let config = read(&all).unwrap();
    assert!(!config.telemetry.postgres.is_empty() && !config.executor.databases.is_empty());
}

#[test]
fn an_empty_file_is_valid() {
    let config = read("").unwrap();
    assert_eq!(config.node.host.unwrap().as_str(), "machine");
    assert!(config.node.listen.ip().is_loopback());
}

#[test]
fn service_facts_imply_sensors() {
    let config = read(
            "[services.shop]\nhealth_url = \"http://127.0.0.1:1/\"\nlog_path = \"/var/log/shop.log\"\nlog_dir = \"/var/log/shop\"",
        )
        .unwrap();
    assert_eq!(config.telemetry.health.len(), 1);
    let logs = config.telemetry.logs.iter().map(|log| log.is_directory);
    assert_eq!(logs.collect::<Vec<_>>(), [false, true]);
    assert_eq!(config.telemetry.directories.len(), 1);
}

#[test]
fn postgres_sensors_inherit_the_query_limit_of_the_playbook() {
    let longest = |more: &str, seconds: &str| {
        let text = format!(
            "[[telemetry.postgres]]\n{more}\n[playbooks.params.postgres_long_query_terminate]\nquery_seconds = {seconds}"
        );
        read(&text).unwrap().telemetry.postgres[0].longest_query
    };
    assert_eq!(longest("", "8"), Some(ConfigDuration::secs(8)));
    assert_eq!(longest("", "\"2m\""), Some(ConfigDuration::secs(120)));
    assert_eq!(
        longest("longest_query = \"1m\"", "8"),
        Some(ConfigDuration::secs(60))
    );
    assert_eq!(longest("", "true"), None);
}

#[test]
fn an_error_names_the_unknown_or_invalid_field() {
    let error = |text: &str| {
        let e = read(text).unwrap_err();
        format!(
            "{e} {}",
            std::error::Error::source(&e)
                .map(ToString::to_string)
                .unwrap_or_default()
        )
    };
    assert!(error("[node]\nhots = \"x\"").contains("hots"));
    assert!(error("[decision]\nask_at = 0.95").contains("ask_at"));
    assert!(error("[services.shop]\nrestart_command = \"sh -c x\"").contains("must be a list"));
    assert!(error("[secrets.db]\n").contains("env"));
    assert!(error("[decision]\nmode = \"on\"").contains("`observe`"));
    assert!(error("[services.shop]\nreopen_timeout = \"6m\"").contains("at most 5m"));
    assert!(error("[services.shop]\nkeep_running = \"yes\"").contains("true or false"));
    assert!(error("[breakers]\nhosts_percent = 0").contains("from 1 to 100"));
    assert!(error("[redaction]\npatterns = [\"(\"]").contains("redaction.patterns"));
}
