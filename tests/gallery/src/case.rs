//! A case: its `case.toml` and its files.

use super::image::Image;
use super::layout::{self, Files};
use super::messages::Pattern;
use super::mode::Mode;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::time::Duration;

/// Matches every playbook, for cases in which only the outcome counts.
pub(crate) const ANY: &str = "any";

/// The outcome that a case expects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Expect {
    /// The playbook ran unattended and the service works.
    Resolved,
    /// Hale requested approval and changed nothing.
    Asked,
    /// Hale escalated and changed nothing.
    Escalated,
    /// Either `Asked` or `Escalated`.
    Person,
    /// Hale notified no operator and changed nothing.
    Nothing,
    /// The playbook ran and was rolled back. Only `--rollback` sets this.
    #[serde(skip)]
    RolledBack,
}

impl Expect {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Resolved => "resolved",
            Self::Asked => "asked",
            Self::Escalated => "escalated",
            Self::Person => "person",
            Self::Nothing => "nothing",
            Self::RolledBack => "rolled_back",
        }
    }
}

/// The content of `case.toml`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Spec {
    /// The fault, in one sentence.
    #[cfg_attr(not(test), expect(dead_code, reason = "only validation reads it"))]
    pub(crate) about: String,
    /// The fixtures whose files the case uses. A later one overrides an earlier one.
    #[serde(default)]
    pub(crate) fixtures: Vec<String>,
    /// The image of the host.
    #[serde(default)]
    pub(crate) image: Image,
    pub(crate) expect: Expect,
    /// The playbook that must run, or that the approval request or escalation must name.
    pub(crate) playbook: Option<String>,
    /// Other playbooks that may run.
    #[serde(default)]
    pub(crate) also: Vec<String>,
    /// Playbooks that may run without success before an operator is notified.
    #[serde(default)]
    pub(crate) tries: Vec<String>,
    /// Each must match a notification.
    #[serde(default)]
    pub(crate) says: Vec<Pattern>,
    /// None may match anything that the node shows to an operator.
    #[serde(default)]
    pub(crate) never_says: Vec<Pattern>,
    /// The time before the fault in which the node learns baselines, if the case needs them.
    #[serde(default, deserialize_with = "some_duration")]
    pub(crate) learn: Option<Duration>,
    /// Whether the node gets only the description of the services. Only `--on-call` sets this.
    #[serde(skip)]
    pub(crate) has_default_settings: bool,
    /// The time limit from the fault to the audit record.
    #[serde(default = "default_within", deserialize_with = "duration")]
    pub(crate) within: Duration,
    /// Whether the playbook of a resolved case is run a second time.
    #[serde(default = "default_replay")]
    pub(crate) replay: bool,
    /// Whether the fault must cause exactly one incident and one record.
    #[serde(default)]
    pub(crate) one_fix: bool,
    /// Whether `--smoke` selects the case.
    #[serde(default)]
    pub(crate) smoke: bool,
    /// Whether the runner approves the request. If it is absent, `--approve` decides.
    pub(crate) approve: Option<bool>,
    /// Present if `--rollback` selects the case.
    pub(crate) rollback: Option<RollbackTest>,
    /// The modes to run it in, unless `--mode` is given.
    #[serde(default)]
    pub(crate) modes: BTreeSet<Mode>,
    /// The host's tags.
    #[serde(default)]
    pub(crate) tags: BTreeMap<String, String>,
    /// Patterns of `system.*` and `process.*` series that are not ignored.
    #[serde(default)]
    pub(crate) host_series: Vec<String>,
    /// Programs without which the case is skipped.
    #[serde(default)]
    pub(crate) tools: Vec<String>,
    /// Paths in the host without which the case is skipped.
    #[serde(default)]
    pub(crate) paths: Vec<String>,
    /// Whether it needs software of Debian 13, and is selected only on those hosts.
    #[serde(default)]
    pub(crate) needs_trixie: bool,
    /// The size of `/`, in the syntax of `mount -o size=`.
    #[serde(default = "default_disk")]
    pub(crate) disk: String,
}

/// The table `rollback` of `case.toml`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RollbackTest {
    /// Paths that may remain after the rollback, such as a backup. A final `*` matches any text.
    #[serde(default)]
    pub(crate) keeps: Vec<String>,
}

fn some_duration<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<Duration>, D::Error> {
    duration(from).map(Some)
}

fn default_within() -> Duration {
    Duration::from_secs(60)
}

fn default_replay() -> bool {
    true
}

fn default_disk() -> String {
    "2g".to_owned()
}

/// Parses `90s` or `2m`.
fn duration<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
    let text = String::deserialize(from)?;
    let invalid = || serde::de::Error::custom(format!("invalid duration `{text}`; use 90s or 2m"));
    let (number, unit) = text
        .split_at_checked(text.len().saturating_sub(1))
        .ok_or_else(invalid)?;
    let number: u64 = number.parse().map_err(|_| invalid())?;
    match unit {
        "s" => Ok(Duration::from_secs(number)),
        "m" => Ok(Duration::from_secs(number * 60)),
        _ => Err(invalid()),
    }
}

/// One fault and its expected outcome.
#[derive(Debug, Clone)]
pub(crate) struct Case {
    /// Its path below the directory of cases, usually `product/fault`.
    pub(crate) name: String,
    /// Its own files and those of its fixtures.
    pub(crate) files: Files,
    pub(crate) spec: Spec,
}

impl Case {
    /// Reads the case `name` below the directory `cases`.
    pub(crate) fn read(cases: &Path, name: &str) -> Result<Self, String> {
        let text = fs::read_to_string(cases.join(name).join("case.toml"))
            .map_err(|e| format!("cannot read case.toml: {e}"))?;
        let spec: Spec = toml::from_str(&text).map_err(|e| format!("case.toml: {e}"))?;
        Ok(Self {
            name: name.to_owned(),
            files: layout::overlay(cases, name, &spec.fixtures)?,
            spec,
        })
    }

    /// Applies `--approve`. A trap is exempt, because an operator would deny its request.
    pub(crate) fn approve_by_default(&mut self) {
        self.spec.approve = self.spec.approve.or(Some(!self.is_trap()));
    }

    /// Returns whether it is right to change nothing, even with an approval.
    pub(crate) fn is_trap(&self) -> bool {
        match self.spec.expect {
            Expect::Resolved | Expect::RolledBack => false,
            Expect::Asked => self.spec.approve == Some(false),
            Expect::Escalated | Expect::Person | Expect::Nothing => !self.approves(),
        }
    }

    /// Returns whether the runner approves the case's request.
    pub(crate) fn approves(&self) -> bool {
        self.spec.approve == Some(true)
    }

    /// Returns whether `/case` has this file.
    pub(crate) fn has(&self, file: &str) -> bool {
        self.files.contains_key(file)
    }

    /// Returns whether this playbook may run.
    pub(crate) fn allows(&self, playbook: &str) -> bool {
        self.spec.expect == Expect::Resolved && self.is_resolved_by(playbook)
            || self.spec.also.iter().any(|p| p == playbook)
    }

    /// Returns whether this playbook may run without success.
    pub(crate) fn may_try(&self, playbook: &str) -> bool {
        self.spec.tries.iter().any(|p| p == playbook) || self.is_by_outcome()
    }

    /// Returns whether only the outcome counts, so that one playbook may follow another that failed.
    pub(crate) fn is_by_outcome(&self) -> bool {
        self.spec.expect == Expect::Resolved && self.spec.playbook.as_deref() == Some(ANY)
    }

    /// Returns the playbook that an approval request or escalation must name, if it matters.
    pub(crate) fn wanted(&self) -> Option<&str> {
        self.spec.playbook.as_deref().filter(|p| *p != ANY)
    }

    /// Returns whether a success of this playbook resolves the case.
    pub(crate) fn is_resolved_by(&self, playbook: &str) -> bool {
        let expected = self.spec.playbook.as_deref();
        expected == Some(playbook) || expected == Some(ANY)
    }
}
