//! Measures who has changed a package, an image or an owner. A person's or a remote tool's change is
//! often the first step of several, and the service fails only until the last.

use hale_snapshots::blame::Suspect;
use hale_snapshots::known_good::jobs::{self, Act, Author};
use hale_snapshots::known_good::{Goal, Revert};
use hale_snapshots::safety::{Question, Safety};

/// What is known about the author of such a change.
pub(super) struct Authorship {
    author: Author,
    /// What the author did.
    deed: &'static str,
}

/// Examines the `tied` changes, each with the revert that undoes it.
pub(super) async fn measure(tied: &[(&Suspect, &Revert)]) -> Authorship {
    let mut acts = vec![];
    let mut deed = jobs::OWNER_CHANGE;
    let mut is_requested = false;
    for (suspect, revert) in tied {
        if let Some(upgrade) = &revert.upgrade {
            acts.extend(upgrade.acts.iter().cloned());
            is_requested |= upgrade.is_requested;
            deed = "made the upgrade";
        } else if let (Goal::Attributes(old), Some(Goal::Attributes(new))) =
            (&revert.goal, &revert.from)
            && (old.uid, old.gid) != (new.uid, new.gid)
        {
            acts.push((Act::Chown(revert.path.clone()), suspect.change.at));
        }
    }

    let author = match is_requested {
        true => Author::Unknown,
        false => Box::pin(jobs::author(&acts)).await,
    };
    Authorship { author, deed }
}

impl Authorship {
    /// Adds the result to the rows `failure` and `rest`.
    pub(super) fn note(&self, safety: &mut Safety) {
        match &self.author {
            Author::NoOne => {}
            Author::RunningJob(name) => {
                let why = format!("the job that {} is still running ({name})", self.deed);
                safety.objects(Question::Rest, Some(why));
            }
            Author::Unknown => safety.unknown(Question::Failure, &jobs::doubt(self.deed)),
        }
    }
}
