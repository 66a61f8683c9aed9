//! Tests an archive with one probe object, whose lock lasts minutes instead of years.

use super::s3::Bucket;
use super::{Archive, ArchiveError};
use Verdict::{Fail, Pass, Warn};
use hale_model::Timestamp;
use serde::Serialize;
use std::time::Duration;

/// The retention of the probe object.
const PROBE_RETENTION: Duration = Duration::from_secs(120);
/// The largest accepted difference between this host's clock and the store's.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(60);
const PROBE: &[u8] = b"Written by `hale audit archive check`. It can be deleted.\n";

/// The result of one check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The archive behaves as required.
    Pass,
    /// Archiving works, with a limitation.
    Warn,
    /// The archive must not be used.
    Fail,
}

/// One check of an archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The check's name.
    pub check: &'static str,
    /// The result.
    pub verdict: Verdict,
    /// The observation.
    pub detail: String,
}

#[derive(Default)]
struct Findings(Vec<Finding>);

impl Findings {
    fn add(&mut self, check: &'static str, verdict: Verdict, detail: impl Into<String>) {
        let detail = detail.into();
        self.0.push(Finding {
            check,
            verdict,
            detail,
        });
    }

    /// Records a failure, and returns the value of a success.
    fn require<T>(&mut self, check: &'static str, result: Result<T, ArchiveError>) -> Option<T> {
        result
            .map_err(|e| self.add(check, Fail, e.to_string()))
            .ok()
    }

    fn judge(&mut self, check: &'static str, passed: bool, pass: &str, fail: &str) {
        match passed {
            true => self.add(check, Pass, pass),
            false => self.add(check, Fail, fail),
        }
    }
}

impl Archive {
    /// Runs the checks in order, until one fails on which the others depend.
    pub fn check(&self, now: Timestamp) -> Vec<Finding> {
        let mut findings = Findings::default();
        self.run_checks(now, &mut findings);
        findings.0
    }

    fn run_checks(&self, now: Timestamp, findings: &mut Findings) -> Option<()> {
        let mut retain_until = None;
        if let Some(bucket) = &self.bucket {
            check_bucket(bucket, now, findings)?;
            retain_until = Some(Timestamp::from_secs(
                now.plus(PROBE_RETENTION).as_millis() / 1000,
            ));
        }
        let key = format!("checks/{}.txt", now.as_millis());
        let create = || self.store.create(&key, PROBE.to_vec(), retain_until);
        let version = findings.require("write", create())?.flatten();
        findings.add("write", Pass, format!("stored {key}"));
        let is_exclusive = findings.require("write once", create())?.is_none();
        findings.judge(
            "write once",
            is_exclusive,
            "a second write of the same key is refused",
            "the store ignores If-None-Match, so 2 nodes could store the same segment twice",
        );
        let listed = findings.require("read", self.object(&key))?;
        let fetched = findings.require("read", self.store.get(&key, version.as_deref()))?;
        findings.judge(
            "read",
            listed.is_some() && fetched.bytes == PROBE,
            "the object is listed and reads back unchanged",
            "the object is not listed, or reads back changed",
        );
        let (Some(bucket), Some(retain_until)) = (&self.bucket, retain_until) else {
            let detail = "a directory has no lock; use a WORM file system, or root can change it";
            findings.add("lock", Warn, detail);
            return Some(());
        };
        findings.judge(
            "lock",
            fetched
                .lock
                .is_some_and(|l| l.mode == "COMPLIANCE" && l.until >= retain_until),
            &format!("the version is locked in COMPLIANCE mode until {retain_until}"),
            "the version shows no COMPLIANCE lock; check the permission s3:GetObjectRetention",
        );
        let version = version.unwrap_or_default();
        let earlier = retain_until.minus(PROBE_RETENTION / 2);
        check_refused(
            "shorten",
            bucket.set_retention(&key, &version, earlier),
            findings,
        );
        check_refused("delete", bucket.delete(&key, &version), findings);
        check_lifecycle(bucket, findings);
        let until = now.plus(bucket.settings.retention);
        let detail =
            format!("an entry archived now is locked until {until}; this cannot be undone");
        findings.add("retention", Pass, detail);
        Some(())
    }
}

fn check_bucket(bucket: &Bucket, now: Timestamp, findings: &mut Findings) -> Option<()> {
    let (is_enabled, time) = findings.require("bucket", bucket.object_lock())?;
    findings.judge(
        "bucket",
        is_enabled,
        "the credentials work, and Object Lock is enabled",
        "Object Lock is not enabled; create the bucket with --object-lock-enabled-for-bucket",
    );
    let skew = time.map_or(Duration::ZERO, |time| time.since(now).max(now.since(time)));
    findings.judge(
        "clock",
        skew <= MAX_CLOCK_SKEW,
        "this host's clock agrees with the store's",
        &format!(
            "this host's clock differs from the store's by {} s, which would shift every lock",
            skew.as_secs()
        ),
    );
    (is_enabled && skew <= MAX_CLOCK_SKEW).then_some(())
}

fn check_refused(check: &'static str, result: Result<(), ArchiveError>, findings: &mut Findings) {
    let (verdict, detail) = match result {
        Err(ArchiveError::Refused {
            status: 400 | 403,
            code,
            ..
        }) => (Pass, format!("refused for the locked version ({code})")),
        Err(error) => (Fail, error.to_string()),
        Ok(()) => (Fail, "the store allowed this on a locked version".into()),
    };
    findings.add(check, verdict, detail);
}

fn check_lifecycle(bucket: &Bucket, findings: &mut Findings) {
    let Some(days) = bucket.settings.deep_archive_days() else {
        return findings.add("lifecycle", Pass, "segments stay in their storage class");
    };
    match bucket.has_lifecycle_rule() {
        Ok(true) => findings.add("lifecycle", Pass, format!("segments move to Deep Archive after {days} days")),
        Ok(false) => findings.add(
            "lifecycle",
            Warn,
            format!("no rule yet moves segments to Deep Archive after {days} days; a node adds it if the store supports it"),
        ),
        Err(error) => findings.add("lifecycle", Warn, error.to_string()),
    }
}
