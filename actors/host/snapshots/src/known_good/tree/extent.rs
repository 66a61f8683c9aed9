//! Decides which of the files that differ belong to the latest deploy. No I/O.
//!
//! People and jobs write to a tree between deploys too, and a restore must leave their work alone.

use super::Step;
use super::classify::{self, Author};
use crate::known_good::{Goal, layout};
use hale_model::Timestamp;
use std::ops::RangeInclusive;
use std::time::Duration;

/// Writes that are further apart are separate changes.
pub const MAX_BURST_GAP: Duration = Duration::from_secs(5);
/// An installer pauses to download and to compile.
const MAX_INSTALLER_GAP: Duration = Duration::from_secs(60);
/// How long after the code its declared dependencies may arrive.
pub const MAX_DEPLOY_PERIOD: Duration = Duration::from_secs(300);
/// A file of unclear purpose is a part of a deploy only if it changed this close to the code.
const COMPANION_PERIOD: Duration = Duration::from_secs(3);

type Period = RangeInclusive<Timestamp>;

/// A file that differs from the manifest.
pub(super) struct Written {
    pub(super) step: Step,
    pub(super) author: Author,
    /// When it changed. For a removal, this is only an upper bound.
    pub(super) at: Timestamp,
    /// Whether a package manager has installed it.
    pub(super) is_dependency: bool,
    /// Whether Git tracks it, and whether the two commits differ in it.
    pub(super) is_tracked: bool,
    pub(super) is_committed: bool,
}

impl Written {
    pub(super) fn is_removed(&self) -> bool {
        self.step.states[1] == Goal::Absent
    }

    pub(super) fn is_added(&self) -> bool {
        self.step.states[0] == Goal::Absent
    }

    /// Returns whether it is the application's own code.
    pub(super) fn is_program(&self) -> bool {
        let attributes = self.step.states.iter().find_map(Goal::attributes);
        self.author == Author::Deploy
            && !self.is_dependency
            && attributes.is_some_and(|known| classify::is_program(&self.step.name, known))
    }

    /// Returns the account that has created it or taken it over. An edit in place shows none.
    fn new_owner(&self) -> Option<u32> {
        let [old, new] = [0, 1].map(|side| self.step.states[side].attributes().map(|a| a.uid));
        new.filter(|_| new != old)
    }

    fn is_within(&self, period: &Period) -> bool {
        self.at >= period.start().minus(MAX_BURST_GAP)
            && (self.is_removed() || self.at <= period.end().plus(MAX_BURST_GAP))
    }
}

/// Returns the unbroken series of writes around a time.
fn burst<'a>(files: impl Iterator<Item = &'a Written>, around: Timestamp, gap: Duration) -> Period {
    let dated = files.filter(|file| !file.is_removed());
    let mut times = Vec::from_iter(dated.map(|file| file.at).chain([around]));
    times.sort_unstable();

    let mut series = times.chunk_by(|a, b| b.since(*a) <= gap);
    match series.find(|times| times.contains(&around)) {
        Some([first, .., last]) => *first..=*last,
        _ => around..=around,
    }
}

/// Marks the files of a deploy that moved a checkout to another commit at `moved_at`.
pub(super) fn of_commit(files: &[Written], moved_at: Timestamp) -> Vec<bool> {
    let committed = files
        .iter()
        .filter(|file| file.is_committed && !file.is_removed());
    let began_at = committed.fold(moved_at, |first, file| first.min(file.at));

    // The earlier commit has run only with the dependencies and the build that it had.
    let belongs = |file: &Written| {
        let is_installed = file.is_dependency && file.at >= began_at.minus(MAX_BURST_GAP);
        let is_built = file.is_program()
            && !file.is_added()
            && !layout::is_settings(file.step.name.as_ref())
            && (moved_at..=moved_at.plus(MAX_DEPLOY_PERIOD)).contains(&file.at);
        file.is_committed || !file.is_tracked && (is_installed || is_built)
    };
    files.iter().map(belongs).collect()
}

/// Returns a file that an earlier pull, or a commit on the host, has changed.
pub(super) fn committed_earlier(files: &[Written], moved_at: Timestamp) -> Option<&Written> {
    let committed = || files.iter().filter(|file| file.is_committed);
    let latest = burst(committed(), moved_at, MAX_BURST_GAP);
    committed().find(|file| file.at < *latest.start())
}

/// Marks the files of the latest burst of writes by one account.
pub(super) fn of_burst(files: &[Written]) -> Vec<bool> {
    let own = || files.iter().filter(|file| !file.is_dependency);
    let dependencies = || files.iter().filter(|file| file.is_dependency);

    // An upload or a feed can look like a deploy, so a changed program shows best when one took place.
    let lead = own()
        .filter(|file| file.author == Author::Deploy)
        .max_by_key(|f| (f.is_program(), !f.is_removed(), !f.is_added(), f.at));
    let code = lead.map(|lead| {
        let written = own().filter(|file| file.author != Author::Service);
        burst(written, lead.at, MAX_BURST_GAP)
    });
    let installation = dependencies()
        .filter(|file| file.author == Author::Deploy)
        .max_by_key(|file| (!file.is_removed(), file.at))
        .map(|last| burst(dependencies(), last.at, MAX_INSTALLER_GAP));

    // Code and dependencies are one deploy if they arrived together, or the code asked for them.
    let (code, installation) = match (code, installation) {
        (Some(code), Some(installation)) => {
            let is_declared = own().any(|file| {
                classify::declares_dependencies(&file.step.name) && file.is_within(&code)
            });
            let pause = (code.start().since(*installation.end()))
                .max(installation.start().since(*code.end()));
            if pause <= MAX_BURST_GAP || is_declared && pause <= MAX_DEPLOY_PERIOD {
                (Some(code), Some(installation))
            } else if code.end() > installation.end() && lead.is_some_and(Written::is_program) {
                (Some(code), None)
            } else {
                (None, Some(installation))
            }
        }
        either => either,
    };

    let account = lead.and_then(|lead| Some(lead.step.states[1].attributes()?.uid));
    let belongs = |file: &Written| {
        let is_foreign = file.new_owner().zip(account).is_some_and(|(a, b)| a != b);
        let is_in = |period: &Option<Period>| period.iter().any(|one| file.is_within(one));
        match file.is_dependency {
            true => is_in(&installation),
            false => file.author == Author::Deploy && is_in(&code) && !is_foreign,
        }
    };
    let certain = Vec::from_iter(files.iter().map(belongs));
    with_companions(files, certain, account)
}

/// Corrects the `marks` of a deploy whose beginning is known, however long its steps have paused.
pub(super) fn of_announced(
    files: &[Written],
    marks: Vec<bool>,
    began_at: Timestamp,
    has_commit: bool,
) -> Vec<bool> {
    // A feed or an upload may have arrived meanwhile, so only code counts by its time alone.
    let is_own = |file: &Written| {
        let is_code = file.is_program()
            || file.is_dependency
            || file.is_tracked
            || layout::is_settings(file.step.name.as_ref());
        file.at >= began_at && file.author == Author::Deploy && is_code
    };
    if !files.iter().any(is_own) {
        return marks;
    }
    let pairs = files.iter().zip(marks);
    pairs
        .map(|(file, is_marked)| is_own(file) || is_marked && (has_commit || file.at >= began_at))
        .collect()
}

/// Marks every file that a deploy may have changed, for a release in a directory of its own.
pub(super) fn of_successor(files: &[Written]) -> Vec<bool> {
    let certain = files.iter().map(|file| file.author == Author::Deploy);
    with_companions(files, certain.collect(), None)
}

/// Returns the times of the marked files. That of a removal counts only if there is no other.
pub(super) fn times(files: &[Written], marks: &[bool]) -> Vec<Timestamp> {
    let marked = || files.iter().zip(marks).filter(|(_, is_marked)| **is_marked);
    let has_exact = marked().any(|(file, _)| !file.is_removed());
    let dated = marked().filter(|(file, _)| file.is_removed() != has_exact);

    let mut all = Vec::from_iter(dated.map(|(file, _)| file.at));
    all.sort_unstable();
    all
}

/// Returns whether a time is within [`COMPANION_PERIOD`] of one of the sorted `times`.
pub(super) fn is_near(times: &[Timestamp], at: Timestamp) -> bool {
    let next = times.partition_point(|time| *time < at.minus(COMPANION_PERIOD));
    times
        .get(next)
        .is_some_and(|time| *time <= at.plus(COMPANION_PERIOD))
}

fn with_companions(files: &[Written], mut marks: Vec<bool>, account: Option<u32>) -> Vec<bool> {
    let deployed = times(files, &marks);
    for (file, is_marked) in files.iter().zip(&mut marks) {
        let is_foreign = file.new_owner().zip(account).is_some_and(|(a, b)| a != b);
        *is_marked |=
            file.author == Author::Companion && !is_foreign && is_near(&deployed, file.at);
    }
    marks
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::known_good::Attributes;
    use hale_model::Digest;

    /// Reads `NAME@SECOND`, where `+` is an addition, `~` one by another account, and `*` a commit.
    fn written(text: &str) -> Written {
        let (name, second) = text
            .trim_start_matches(['+', '~', '*'])
            .split_once('@')
            .unwrap();
        let file = |uid| {
            let attributes = Attributes {
                uid,
                gid: 0,
                mode: 0o644,
            };
            Goal::File(Digest::ZERO, attributes)
        };
        let old = if text.starts_with(['+', '~']) {
            Goal::Absent
        } else {
            file(0)
        };
        Written {
            step: Step {
                name: name.into(),
                states: [old, file(u32::from(text.starts_with('~')))],
                modified_at: [None; 2],
            },
            author: Author::Deploy,
            at: Timestamp::from_secs(second.parse().unwrap()),
            is_dependency: classify::is_dependency(name),
            is_tracked: name.starts_with("src/"),
            is_committed: text.starts_with('*'),
        }
    }

    fn marked(all: &str, mark: impl Fn(&[Written]) -> Vec<bool>) -> String {
        let files = Vec::from_iter(all.split(' ').map(written));
        let chosen = files.iter().zip(mark(&files)).filter(|(_, is)| *is);
        Vec::from_iter(chosen.map(|(file, _)| file.step.name.as_str())).join(" ")
    }

    #[test]
    fn a_deploy_without_git_is_the_latest_burst_of_one_account() {
        for (all, expected) in [
            ("bill.rb@10 a.rb@100 b.rb@104 c.rb@108", "a.rb b.rb c.rb"),
            ("a.rb@100 feed.csv@80 rates.csv@130", "a.rb"),
            ("a.js@100 ~drop/b.js@101 +c.js@101", "a.js c.js"),
            ("a.js@100 +drop/b.js@140", "a.js"),
            ("a.js@100 node_modules/b.js@103", "a.js node_modules/b.js"),
            ("job.js@100 node_modules/b.js@140", "node_modules/b.js"),
            ("node_modules/b.js@10 a.js@100", "a.js"),
            ("feed.csv@200 node_modules/b.js@140", "node_modules/b.js"),
            (
                "a.js@100 package.json@100 node_modules/b.js@140 node_modules/c.js@170",
                "a.js package.json node_modules/b.js node_modules/c.js",
            ),
        ] {
            assert_eq!(marked(all, of_burst), expected, "{all}");
        }
    }

    #[test]
    fn a_deploy_in_a_checkout_is_the_commit_with_its_dependencies_and_its_build() {
        let pulled = |files: &[Written]| of_commit(files, Timestamp::from_secs(100));
        for (all, expected) in [
            (
                "*src/a.ts@100 src/job.ts@99 src/b.ts@101 feed.csv@100",
                "src/a.ts",
            ),
            (
                "*src/a.ts@100 dist/a.js@130 tool.js@60",
                "src/a.ts dist/a.js",
            ),
            (
                "*src/a.ts@100 +fix.js@110 config.js@110 job.js@900",
                "src/a.ts",
            ),
            (
                "*src/a.ts@100 vendor/a.php@20 vendor/b.php@160",
                "src/a.ts vendor/b.php",
            ),
        ] {
            assert_eq!(marked(all, pulled), expected, "{all}");
        }
    }

    #[test]
    fn a_slow_checkout_is_not_an_earlier_commit() {
        let earlier = |all: &str| {
            let files = Vec::from_iter(all.split(' ').map(written));
            committed_earlier(&files, Timestamp::from_secs(100)).map(|f| f.step.name.clone())
        };
        assert_eq!(earlier("*a@88 *b@92 *c@96 d@10"), None);
        assert_eq!(earlier("*a@60 *c@99").as_deref(), Some("a"));
    }
}
