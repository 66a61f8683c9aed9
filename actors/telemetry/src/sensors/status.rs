//! The status of one polled source.

use hale_model::SourceStatus;

/// Remembers whether a source fails, and logs when it starts to.
#[derive(Debug, Clone)]
pub(crate) struct Status {
    name: &'static str,
    target: String,
    /// The usual status. Building one redacts its text, which is too costly for every poll.
    working: SourceStatus,
    failure: Option<String>,
    warning: Option<String>,
}

impl Status {
    pub(crate) fn new(name: &'static str, target: &str) -> Self {
        Self {
            name,
            target: target.to_owned(),
            working: SourceStatus::working(name, target),
            failure: None,
            warning: None,
        }
    }

    /// Records the cause of a failed read, or `None` after a successful one.
    pub(crate) fn set(&mut self, failure: Option<String>) {
        let was_working = self.failure.is_none();
        self.failure = failure;
        if was_working && self.failure.is_some() {
            let SourceStatus { target, detail, .. } = self.get();
            tracing::warn!(source = self.name, target, "cannot read a source: {detail}");
        }
    }

    /// Records what is missing from a source that works, or `None` if nothing is.
    pub(crate) fn warn(&mut self, warning: Option<&str>) {
        let was_complete = self.warning.is_none();
        self.warning = warning.map(str::to_owned);
        if was_complete && self.warning.is_some() {
            let SourceStatus { target, detail, .. } = self.get();
            tracing::warn!(
                source = self.name,
                target,
                "a source is incomplete: {detail}"
            );
        }
    }

    pub(crate) fn get(&self) -> SourceStatus {
        match (&self.failure, &self.warning) {
            (Some(cause), _) => SourceStatus::failing(self.name, &self.target, cause),
            (None, Some(warning)) => self.working.clone().with_detail(warning),
            (None, None) => self.working.clone(),
        }
    }
}
