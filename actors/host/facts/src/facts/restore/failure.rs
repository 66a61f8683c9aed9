//! The rows `failure` and `cause`: whether the new version fails by itself, and because of the change.

use super::deploys::Deploy;
use super::plan::Planner;
use crate::facts::cause::Kind as Cause;
use hale_model::change::{Part, State};
use hale_model::pattern::Pattern;
use hale_snapshots::blame::{self, Fault, Suspect};
use hale_snapshots::known_good::tree;
use hale_snapshots::safety::{Question, Safety};
use std::path::PathBuf;

/// Shows that an error arose while a file was loaded, which does not depend on any request.
static LOADING: Pattern = Pattern::new(
    r"in <(module|main|top \(required\))>$|PHP Parse error|#0 \S+ (require|include)(_once)?\(",
);

/// Returns the sign that the change may have done what its author meant.
fn objection(fault: &Fault, tied: &[&Suspect], served: Option<u8>) -> Option<String> {
    // A server that breaks responds with 500, and a proxy in front of one with 502 or 504.
    let answer =
        (fault.status).filter(|status| fault.is_running && ![500, 502, 504].contains(status));

    if tied.iter().any(|one| one.change.state == State::Good) {
        Some("the service has worked with the change".into())
    } else if !fault.is_failing {
        Some("the service still passes its checks".into())
    } else if fault.cause == Cause::Moved || fault.has_moved {
        Some("the service listens on a new address, which may be intended".into())
    } else if let Some(percent) = served {
        Some(format!(
            "the service still serves {percent} % of its requests"
        ))
    } else {
        answer.map(|status| {
            format!(
                "the service responds promptly with HTTP status {status}, which may be intended"
            )
        })
    }
}

/// Returns why nothing shows that the new version fails by itself.
fn doubt(fault: &Fault, tied: &[&Suspect]) -> Option<&'static str> {
    if fault.rejection.is_some() {
        return None;
    } else if fault.has_finished {
        return Some("the new version exits without an error, which may be intended");
    } else if fault.has_exited && !fault.was_interrupted {
        return None;
    }

    // New code may log errors on its way up, for example about a cache that it then builds.
    let is_release = tied.iter().any(|one| one.change.part == Part::Release);
    let is_named = tied.iter().any(|one| one.is_named_in(fault));
    if fault.is_running && fault.is_silent && (is_release || !is_named) {
        Some("the new version has neither exited nor responded, and may still be starting")
    } else if is_named {
        None
    } else if fault.was_interrupted {
        Some("the new version was killed before it could show that it fails")
    } else {
        Some("no error of the service names the change, so its effect may be intended")
    }
}

impl Planner<'_> {
    /// Until the change `has_settled`, an access log still has requests from before it.
    pub(super) fn measure_failure(
        &self,
        tied: &[&Suspect],
        deploys: &[Deploy<'_>],
        has_settled: bool,
        safety: &mut Safety,
    ) {
        let fault = self.fault;
        let changes = tied.iter().map(|one| &one.change);
        let other = changes
            .filter(|change| !self.latest.is_live(change.subject.as_ref()))
            .find_map(|change| self.store.working_with(change));
        safety.objects(
            Question::Failure,
            other.map(|name| format!("{name} works with the same change")),
        );

        let recent = fault.served_percent;
        let served = recent.filter(|percent| *percent > 0 && has_settled && fault.is_running);
        safety.objects(Question::Failure, objection(fault, tied, served));
        if fault.may_serve && recent.is_none() {
            let why = "the service still responds, and no access log shows whether its clients are served";
            safety.unknown(Question::Failure, why);
        }
        if let Some(why) =
            doubt(fault, tied).filter(|_| safety.reasons(&[Question::Failure]).is_none())
        {
            safety.unknown(Question::Failure, why);
        }

        self.measure_cause(tied, deploys, served.is_some(), safety);
    }

    fn measure_cause(
        &self,
        tied: &[&Suspect],
        deploys: &[Deploy<'_>],
        serves: bool,
        safety: &mut Safety,
    ) {
        let fault = self.fault;
        let errors = fault.errors.iter().map(|(_, text)| text);
        let lines = Vec::from_iter(
            fault
                .frames
                .iter()
                .chain(errors)
                .map(|line| line.replace("/./", "/")),
        );
        let is_cited = |file: &PathBuf, lines: &[&String]| {
            lines
                .iter()
                .any(|line| blame::contains_path(line, &file.to_string_lossy()))
        };

        let steps = deploys.iter().flat_map(|deploy| {
            let names = deploy.delta.steps.iter().map(|step| &step.name);
            names.map(|name| tree::at(&deploy.root, name))
        });
        let steps = Vec::from_iter(steps);
        let subjects = Vec::from_iter(tied.iter().map(|one| PathBuf::from(&one.change.subject)));
        let loading = Vec::from_iter(lines.iter().filter(|line| LOADING.matches(line)));
        let fails_to_load = steps
            .iter()
            .chain(&subjects)
            .any(|file| is_cited(file, &loading));
        safety.objects(
            Question::Cause,
            (fault.is_provokable && (!fails_to_load || serves))
                .then(|| "a client could have caused these failures".into()),
        );

        // The start has also loaded the edits that a restore would keep.
        let lines = Vec::from_iter(&lines);
        let mut kept = deploys.iter().flat_map(|deploy| {
            let names = deploy.delta.context.kept.iter();
            names.map(|name| tree::at(&deploy.root, name))
        });
        safety.objects(
            Question::Cause,
            kept.find(|file| is_cited(file, &lines)).map(|file| {
                format!(
                    "the error names {}, which was changed separately",
                    file.display()
                )
            }),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::change::{Change, Kind};
    use hale_model::{ServiceName, Timestamp};

    const NAMED: &str = "error: cannot parse /srv/mail/a.x";

    fn is_clear(part: Part, error: &str, adjust: fn(&mut Fault)) -> bool {
        let suspect = Suspect {
            change: Change {
                service: ServiceName::new("mail").unwrap(),
                at: Timestamp::from_secs(100),
                part,
                kind: Kind::Modified,
                state: State::Unverified,
                subject: "/srv/mail/a.x".into(),
                summary: String::new(),
                diff: None,
                evidence: None,
                rejected_at: None,
            },
            aliases: vec![],
            edit: None,
            modules: blame::Modules::of(["site-packages/spool/__init__.py"]),
            locks_out: false,
        };
        let mut fault = Fault {
            is_failing: true,
            is_running: true,
            errors: vec![(Timestamp::from_secs(101), error.into())],
            ..Fault::default()
        };
        adjust(&mut fault);
        objection(&fault, &[&suspect], None).is_none() && doubt(&fault, &[&suspect]).is_none()
    }

    #[test]
    fn an_exit_a_test_or_an_error_that_names_the_change_shows_a_failure() {
        assert!(is_clear(Part::Release, "", |f| f.has_exited = true));
        assert!(is_clear(Part::Configuration, "", |f| f.rejection = Some("no".into())));
        assert!(is_clear(Part::Release, NAMED, |f| f.status = Some(500)));
        assert!(!is_clear(Part::Release, "error: 500", |f| f.status = Some(500)));
    }

    #[test]
    fn an_error_about_a_changed_module_shows_a_failure_unless_the_answer_is_configured() {
        let own = "AttributeError: module 'spool' has no attribute 'put'";
        let other = "AttributeError: module 'queue' has no attribute 'put'";
        assert!(is_clear(Part::Release, own, |f| f.status = Some(500)));
        assert!(!is_clear(Part::Release, own, |f| f.status = Some(503)));
        assert!(!is_clear(Part::Release, other, |f| f.status = Some(500)));
    }

    #[test]
    fn a_configured_answer_is_no_failure_whatever_is_logged() {
        assert!(!is_clear(Part::Configuration, NAMED, |f| f.status = Some(503)));
        assert!(!is_clear(Part::Configuration, NAMED, |f| f.status = Some(403)));
        assert!(!is_clear(Part::Configuration, NAMED, |f| f.status = Some(302)));
    }

    #[test]
    fn a_worker_that_was_switched_off_has_not_failed() {
        assert!(!is_clear(Part::Configuration, NAMED, |f| (
            f.has_exited,
            f.has_finished
        ) = (true, true)));
    }

    #[test]
    fn a_start_that_is_slow_interrupted_or_unseen_is_no_failure() {
        assert!(!is_clear(Part::Release, NAMED, |f| f.is_silent = true));
        assert!(!is_clear(Part::Configuration, "", |f| f.is_silent = true));
        assert!(!is_clear(Part::Release, "", |f| (
            f.has_exited,
            f.was_interrupted
        ) = (true, true)));
        assert!(!is_clear(Part::Release, "", |f| f.is_running = false));
    }
}
