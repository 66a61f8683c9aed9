//! The `[audit]` section: archives, pruning and outside witnesses.

use super::error::{ConfigError, invalid};
use hale_audit::archive::{DEFAULT_PREFIX, S3Settings};
use hale_audit::note::{KeyType, VerifierKey};
use serde::Deserialize;
use std::path::PathBuf;
use std::time::Duration;

const DAY: Duration = Duration::from_secs(86_400);
/// A longer retention is probably a mistake, and could not be undone.
const MAX_RETENTION_YEARS: u32 = 30;
const MIN_RETENTION: Duration = Duration::from_secs(60);
/// With more, a checkpoint could exceed its size limit.
const MAX_WITNESSES: usize = 8;

/// The `[audit]` section.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AuditConfig {
    /// An archive in S3, under Object Lock.
    pub s3: Option<S3Config>,
    /// An archive in a directory.
    pub directory: Option<DirectoryConfig>,
    /// The age after which archived entries are deleted locally.
    pub prune_after: Age,
    /// Outside witnesses that cosign checkpoints.
    pub witness: Vec<WitnessConfig>,
}

/// The `[audit.s3]` section. [`S3Settings`] describes the fields.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct S3Config {
    /// The bucket, which must have Object Lock.
    pub bucket: String,
    /// The prefix of every object's key.
    pub prefix: String,
    /// The bucket's region.
    pub region: Option<String>,
    /// The URL of a server other than AWS.
    pub endpoint: Option<String>,
    /// The AWS profile that has the credentials.
    pub profile: Option<String>,
    /// How long each object is locked.
    pub retention: Age,
    /// The age at which an object moves to Deep Archive.
    pub deep_archive_after: Age,
}

impl Default for S3Config {
    fn default() -> Self {
        Self {
            bucket: String::new(),
            prefix: DEFAULT_PREFIX.into(),
            region: None,
            endpoint: None,
            profile: None,
            retention: Age(Some(years(6))),
            deep_archive_after: Age(Some(years(2))),
        }
    }
}

/// The `[audit.directory]` section.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DirectoryConfig {
    /// The directory that receives the copies.
    pub path: PathBuf,
}

/// One `[[audit.witness]]`.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WitnessConfig {
    /// The prefix of its `add-checkpoint` route.
    pub url: String,
    /// Its verifier key.
    pub key: String,
}

/// A duration, a number of years such as `6y`, or `never`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Age(pub Option<Duration>);

/// Returns whole days that are at least as long as any `count` calendar years.
fn years(count: u32) -> Duration {
    DAY * (count * 365 + count.div_ceil(4))
}

impl TryFrom<String> for Age {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let in_years = text.strip_suffix('y').and_then(|n| n.parse::<u16>().ok());
        match in_years
            .map(|n| years(n.into()))
            .or_else(|| hale_model::duration::parse(&text))
        {
            None if text != "never" => {
                Err("expected a duration such as 90d or 6y, or `never`".into())
            }
            age => Ok(Self(age)),
        }
    }
}

impl S3Config {
    /// Returns the settings for the S3 client.
    pub fn settings(&self) -> S3Settings {
        S3Settings {
            bucket: self.bucket.clone(),
            prefix: self.prefix.trim_matches('/').to_owned(),
            region: self.region.clone(),
            endpoint: self.endpoint.clone(),
            profile: self.profile.clone(),
            retention: self.retention.0.unwrap_or_default(),
            deep_archive_after: self.deep_archive_after.0,
        }
    }

    fn check(&self, prune_after: Age) -> Result<(), ConfigError> {
        let settings = self.settings();
        settings
            .check()
            .map_err(|e| invalid("audit.s3", e.to_string()))?;
        if !(MIN_RETENTION..=years(MAX_RETENTION_YEARS)).contains(&settings.retention) {
            let why = format!(
                "must be between 1m and {MAX_RETENTION_YEARS}y; a lock cannot be shortened later"
            );
            return Err(invalid("audit.s3.retention", why));
        }
        match (settings.deep_archive_after, prune_after.0) {
            (Some(deep), _) if deep < DAY => Err(invalid(
                "audit.s3.deep_archive_after",
                "must be at least 1d, or `never`",
            )),
            (Some(deep), Some(prune)) if prune >= deep => Err(invalid(
                "audit.prune_after",
                "must be shorter than audit.s3.deep_archive_after, because entries are read back before they are pruned",
            )),
            _ => Ok(()),
        }
    }
}

impl WitnessConfig {
    /// Returns the URL of the `add-checkpoint` route and the witness's key.
    pub fn parse(&self) -> Result<(reqwest::Url, VerifierKey), ConfigError> {
        let url = reqwest::Url::parse(&format!(
            "{}/add-checkpoint",
            self.url.trim_end_matches('/')
        ));
        let url = url
            .ok()
            .filter(|url| ["http", "https"].contains(&url.scheme()));
        let url =
            url.ok_or_else(|| invalid("audit.witness.url", "must be an http or https URL"))?;
        let key = self.key.parse::<VerifierKey>().ok();
        let key = key.filter(|key| key.kind == KeyType::Cosigner && key.name.len() <= 200);
        let why = "must be the witness's Ed25519 cosignature key, as NAME+ID+KEY";
        Ok((url, key.ok_or_else(|| invalid("audit.witness.key", why))?))
    }
}

impl AuditConfig {
    /// Validates the section.
    pub fn check(&self) -> Result<(), ConfigError> {
        self.s3
            .iter()
            .try_for_each(|s3| s3.check(self.prune_after))?;
        if self
            .directory
            .as_ref()
            .is_some_and(|d| !d.path.is_absolute())
        {
            return Err(invalid("audit.directory.path", "must be an absolute path"));
        }
        if self.prune_after.0.is_some() && self.s3.is_none() && self.directory.is_none() {
            return Err(invalid(
                "audit.prune_after",
                "needs an archive; add [audit.s3] or [audit.directory]",
            ));
        }
        if self.witness.len() > MAX_WITNESSES {
            return Err(invalid(
                "audit.witness",
                format!("at most {MAX_WITNESSES} are supported"),
            ));
        }
        self.witness
            .iter()
            .try_for_each(|witness| witness.parse().map(drop))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str) -> Result<AuditConfig, String> {
        let config: AuditConfig = toml::from_str(text).map_err(|e| e.to_string())?;
        config.check().map(|()| config).map_err(|e| e.to_string())
    }

    #[test]
    fn the_default_retention_covers_6_calendar_years() {
        let settings = check("s3.bucket = 'audit'").unwrap().s3.unwrap().settings();
        assert_eq!(
            (settings.retention, settings.deep_archive_after),
            (DAY * 2192, Some(DAY * 731))
        );
    }

    #[test]
    fn a_mistake_names_its_key() {
        for (text, expected) in [
            ("s3.bucket = 's3://audit'", "without s3://"),
            ("s3 = { bucket = 'audit', prefix = 'a/../b' }", "the prefix"),
            (
                "s3 = { bucket = 'audit', endpoint = 'minio:9000' }",
                "the endpoint",
            ),
            (
                "s3 = { bucket = 'audit', retention = '60y' }",
                "audit.s3.retention",
            ),
            (
                "s3 = { bucket = 'audit', retention = 'never' }",
                "audit.s3.retention",
            ),
            (
                "s3 = { bucket = 'audit', retention = '6' }",
                "such as 90d or 6y",
            ),
            ("prune_after = '3y'\ns3.bucket = 'audit'", "read back"),
            ("prune_after = '90d'", "needs an archive"),
            ("directory.path = 'archive'", "absolute"),
            (
                "witness = [{ url = 'https://w.example', key = 'w' }]",
                "audit.witness.key",
            ),
        ] {
            let error = check(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
