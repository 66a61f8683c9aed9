//! A store in an S3 bucket with Object Lock.

mod client;
mod lifecycle;

use super::ArchiveError;
use super::store::{Fetched, Lock, Marker, Object, Page, Store, Version};
use client::{Client, Request};
use hale_model::Timestamp;
use http::Method;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::time::Duration;

/// The prefix of all keys, unless one is configured.
pub const DEFAULT_PREFIX: &str = "hale-audit";

/// The location and the policies of an archive in S3.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct S3Settings {
    /// The bucket's name.
    pub bucket: String,
    /// The prefix of all keys, without slashes at its ends.
    pub prefix: String,
    /// The region; by default from the environment, or else `us-east-1`.
    pub region: Option<String>,
    /// The URL of an S3-compatible store; by default from the environment, or else AWS.
    pub endpoint: Option<String>,
    /// The profile in the shared AWS files.
    pub profile: Option<String>,
    /// The Object Lock retention of new objects.
    pub retention: Duration,
    /// The age at which segments move to Deep Archive.
    pub deep_archive_after: Option<Duration>,
}

impl S3Settings {
    /// Returns `s3://BUCKET/PREFIX`.
    pub fn url(&self) -> String {
        format!("s3://{}/{}", self.bucket, self.prefix)
    }

    /// Checks the names, which are used in URLs and XML without escaping.
    ///
    /// # Errors
    /// Names the invalid setting.
    pub fn check(&self) -> Result<(), ArchiveError> {
        let is_plain = |text: &str| {
            let is_allowed = |b: u8| b.is_ascii_alphanumeric() || b"-_.".contains(&b);
            text.bytes().all(is_allowed) && text.bytes().any(|b| b != b'.')
        };
        let invalid = |why: &str| Err(ArchiveError::Settings(why.to_owned()));
        if !is_plain(&self.bucket) || !(3..=63).contains(&self.bucket.len()) {
            return invalid(
                "the bucket must be a name of 3 to 63 letters, digits, `.` and `-`, without s3://",
            );
        }
        if !self.prefix.split('/').all(is_plain) || self.prefix.len() > 200 {
            return invalid(
                "the prefix must be at most 200 letters, digits and `-_.`, in parts separated by `/`",
            );
        }
        if self.region.as_deref().is_some_and(|r| !is_plain(r)) {
            return invalid("the region must be a name such as eu-west-1");
        }
        self.endpoint
            .as_deref()
            .map(client::parse_endpoint)
            .transpose()
            .map(drop)
    }

    pub(super) fn deep_archive_days(&self) -> Option<u64> {
        self.deep_archive_after
            .map(|age| age.as_secs().div_ceil(86_400))
    }
}

pub(super) struct Bucket {
    pub(super) settings: S3Settings,
    client: Client,
}

/// The response of `ListObjectVersions`.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Listed {
    is_truncated: bool,
    next_key_marker: Option<String>,
    next_version_id_marker: Option<String>,
    version: Vec<ListedVersion>,
    delete_marker: Vec<ListedVersion>,
    common_prefixes: Vec<ListedPrefix>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ListedVersion {
    key: String,
    version_id: Option<String>,
    last_modified: String,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ListedPrefix {
    prefix: String,
}

impl Bucket {
    pub(super) fn new(
        settings: &S3Settings,
        runtime: tokio::runtime::Handle,
    ) -> Result<Self, ArchiveError> {
        settings.check()?;
        Ok(Self {
            client: Client::new(settings, runtime)?,
            settings: settings.clone(),
        })
    }

    fn full_key(&self, key: &str) -> String {
        format!("{}/{key}", self.settings.prefix)
    }

    fn on_object(&self, method: Method, verb: &str, key: &str) -> Request {
        let operation = format!("{verb} {}/{key}", self.settings.url());
        Request::new(method, &self.full_key(key), operation)
    }

    /// Returns a request for a subresource of the bucket, such as `lifecycle`.
    fn on_bucket(&self, method: Method, what: &str, subresource: &str) -> Request {
        let operation = format!("{what} of the bucket {}", self.settings.bucket);
        Request::new(method, "", operation).query(subresource, Some(""))
    }

    /// Returns whether the bucket has Object Lock, and the store's time.
    pub(super) fn object_lock(&self) -> Result<(bool, Option<Timestamp>), ArchiveError> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Configuration {
            object_lock_enabled: Option<String>,
        }
        let request = self.on_bucket(Method::GET, "read the Object Lock settings", "object-lock");
        match self.client.send(request) {
            Ok(response) => {
                let enabled = response.xml::<Configuration>()?.object_lock_enabled;
                let date = response
                    .header("date")
                    .and_then(|d| jiff::fmt::rfc2822::parse(d).ok());
                let date = date.map(|d| Timestamp::from_millis(d.timestamp().as_millisecond()));
                Ok((enabled.as_deref() == Some("Enabled"), date))
            }
            Err(ArchiveError::Refused { code, .. })
                if code.starts_with("ObjectLockConfigurationNotFound") =>
            {
                // MinIO responds in the same way for a bucket that does not exist.
                self.list_versions("checks/", None, None)
                    .map(|_| (false, None))
            }
            Err(error) => Err(error),
        }
    }

    pub(super) fn set_retention(
        &self,
        key: &str,
        version: &str,
        until: Timestamp,
    ) -> Result<(), ArchiveError> {
        let body = format!(
            "<Retention xmlns=\"{}\"><Mode>COMPLIANCE</Mode><RetainUntilDate>{until}</RetainUntilDate></Retention>",
            lifecycle::NAMESPACE
        );
        let request = self.on_object(Method::PUT, "change the retention of", key);
        let request = request
            .query("retention", Some(""))
            .query("versionId", Some(version));
        self.client.send(request.body(body.into_bytes())).map(drop)
    }

    pub(super) fn delete(&self, key: &str, version: &str) -> Result<(), ArchiveError> {
        let request = self.on_object(Method::DELETE, "delete", key);
        self.client
            .send(request.query("versionId", Some(version)))
            .map(drop)
    }

    fn list_versions(
        &self,
        prefix: &str,
        delimiter: Option<&str>,
        after: Option<(&str, Option<&str>)>,
    ) -> Result<Listed, ArchiveError> {
        let request = self
            .on_bucket(Method::GET, "list the objects", "versions")
            .query("prefix", Some(&self.full_key(prefix)))
            .query("delimiter", delimiter)
            .query("key-marker", after.map(|(key, _)| key))
            .query("version-id-marker", after.and_then(|(_, version)| version));
        self.client.send(request)?.xml()
    }

    fn relative(&self, key: &str) -> String {
        key.strip_prefix(&self.full_key(""))
            .unwrap_or(key)
            .to_owned()
    }

    fn page(&self, listed: Listed) -> Page {
        let mut objects = BTreeMap::<String, Object>::new();
        let versions = listed.version.into_iter().map(|v| (v, false));
        for (version, is_marker) in
            versions.chain(listed.delete_marker.into_iter().map(|v| (v, true)))
        {
            let key = self.relative(&version.key);
            let object = objects.entry(key.clone()).or_default();
            object.key = key;
            match is_marker {
                true => object.delete_markers += 1,
                false => object.versions.push(Version {
                    id: version.version_id,
                    modified: version
                        .last_modified
                        .parse()
                        .unwrap_or(Timestamp::from_millis(0)),
                }),
            }
        }
        let version = listed.next_version_id_marker.filter(|id| !id.is_empty());
        let next = listed.next_key_marker.filter(|_| listed.is_truncated);
        Page {
            objects: objects.into_values().collect(),
            next: next.map(|key| (self.relative(&key), version)),
        }
    }
}

impl Store for Bucket {
    fn create(
        &self,
        key: &str,
        bytes: Vec<u8>,
        retain_until: Option<Timestamp>,
    ) -> Result<Option<Option<String>>, ArchiveError> {
        let mut request = self
            .on_object(Method::PUT, "store", key)
            .header("if-none-match", "*");
        if let Some(until) = retain_until {
            request = request
                .header("x-amz-object-lock-mode", "COMPLIANCE")
                .header("x-amz-object-lock-retain-until-date", &until.to_string());
        }
        match self.client.send(request.body(bytes)) {
            // Object Lock needs versions, so a store that returns none has ignored the lock.
            Ok(response) => {
                match response
                    .header("x-amz-version-id")
                    .filter(|id| *id != "null")
                {
                    Some(version) => Ok(Some(Some(version.to_owned()))),
                    None => Err(response
                        .unusable("the store returned no version ID, so it has no Object Lock")),
                }
            }
            Err(ArchiveError::Refused { status: 412, .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn get(&self, key: &str, version: Option<&str>) -> Result<Fetched, ArchiveError> {
        let response = self.client.send(
            self.on_object(Method::GET, "read", key)
                .query("versionId", version),
        )?;
        let lock = || {
            let until = response
                .header("x-amz-object-lock-retain-until-date")?
                .parse()
                .ok()?;
            let mode = response.header("x-amz-object-lock-mode")?.to_owned();
            Some(Lock { mode, until })
        };
        let lock = lock();
        Ok(Fetched {
            bytes: response.body,
            lock,
        })
    }

    fn list(&self, prefix: &str, after: Option<&Marker>) -> Result<Page, ArchiveError> {
        let after = after.map(|(key, version)| (self.full_key(key), version.as_deref()));
        let after = after
            .as_ref()
            .map(|(key, version)| (key.as_str(), *version));
        Ok(self.page(self.list_versions(prefix, None, after)?))
    }

    /// Returns the first 1,000 folders, each of which is one origin.
    fn folders(&self, folder: &str) -> Result<Vec<String>, ArchiveError> {
        let listed = self.list_versions(&format!("{folder}/"), Some("/"), None)?;
        let paths = listed.common_prefixes.iter().map(|p| &p.prefix);
        let names = paths.filter_map(|path| path.trim_end_matches('/').rsplit('/').next());
        Ok(names.map(str::to_owned).collect())
    }
}
