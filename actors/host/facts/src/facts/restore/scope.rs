//! The row `scope`: whether a restore takes back nothing but the fault. Every function blocks.

use super::deploys::{Deploy, real};
use super::loader::Loader;
use super::plan::Planner;
use hale_host::path;
use hale_model::change::{Kind, Part, State};
use hale_snapshots::blame::Suspect;
use hale_snapshots::known_good::tree::{self, MAX_BURST_GAP};
use hale_snapshots::known_good::{self, Goal, Revert};
use hale_snapshots::safety::{Question, Safety};
use hale_snapshots::settings::{self, Setting};
use std::path::Path;

/// How many settings a reason names.
const MAX_NAMES: usize = 3;
/// The directories whose files web frameworks publish.
const PUBLIC: [&str; 4] = ["public", "static", "www", "wwwroot"];

impl Planner<'_> {
    pub(super) fn measure_scope(
        &self,
        (suspects, tied): (&[Suspect], &[&Suspect]),
        chosen: &[Revert],
        deploys: &[Deploy<'_>],
        safety: &mut Safety,
    ) {
        // If no one asked for an edit to be loaded, no one relies on it yet.
        if self.loader != Loader::NoOne {
            safety.objects(Question::Scope, self.other_settings(tied, chosen, deploys));
        }
        safety.objects(Question::Scope, divided_edit(suspects, tied));

        for deploy in deploys {
            safety.objects(Question::Scope, deploy.delta.context.entanglement.clone());
            safety.objects(Question::Scope, self.republished(deploy));
        }
    }

    /// Describes the settings that would go back although no error blames them.
    fn other_settings(
        &self,
        tied: &[&Suspect],
        chosen: &[Revert],
        deploys: &[Deploy<'_>],
    ) -> Option<String> {
        let mut all: Vec<Setting> = vec![];
        for revert in chosen
            .iter()
            .filter(|one| matches!(one.part, Part::Definition | Part::Configuration))
        {
            let texts = match &revert.goal {
                Goal::Link(target, _) => revert.linked_texts(target),
                _ => revert.texts(self.store, self.service),
            };
            match texts {
                Some((old, new)) => all.extend(settings::changed(&revert.path, &old, &new)),
                None if path::metadata(&revert.path).is_ok_and(|found| found.is_dir()) => {
                    let path = revert.path.display();
                    return Some(format!("it would take back all settings in {path}"));
                }
                None => {}
            }
        }

        // A deploy of nothing but settings is an edit.
        for Deploy {
            tree, root, delta, ..
        } in deploys
        {
            let steps = || {
                delta
                    .steps
                    .iter()
                    .filter(|step| !step.name.starts_with(".git/"))
            };
            if steps().all(|step| self.latest.holds_settings(&tree::at(root, &step.name))) {
                for step in steps() {
                    let texts = step.texts(self.store, tree, root).into_iter();
                    all.extend(
                        texts.flat_map(|(old, new)| {
                            settings::changed(step.name.as_ref(), &old, &new)
                        }),
                    );
                }
            }
        }

        // A certificate and its key are one setting.
        let has_only_keys = chosen.iter().all(|one| known_good::is_key(&one.path));
        if all.len() < 2 || has_only_keys {
            return None;
        }
        let tested = self.fault.rejection.iter().map(String::as_str);
        let logged = tied.first()?.errors(self.fault);
        let others = settings::unblamed(&all, &Vec::from_iter(tested.chain(logged)));
        others.first()?;

        let mut names = Vec::from_iter(others.iter().map(|one| one.name.as_str()));
        names.dedup();
        let more = if names.len() > MAX_NAMES {
            " and more"
        } else {
            ""
        };
        names.truncate(MAX_NAMES);
        Some(format!(
            "it would take back {} settings, and the error does not blame {}{more}",
            all.len(),
            names.join(", ")
        ))
    }

    /// Describes a file that is off a site, or has new content there, whether this service runs or not.
    fn republished(&self, deploy: &Deploy<'_>) -> Option<String> {
        let others = self.store.others(self.service);
        let own = deploy.tree.is_live.then_some(self.latest);
        let servers = others.iter().map(|other| &**other).chain(own);
        let named = servers
            .filter(|server| !server.listens.is_empty())
            .flat_map(|server| &server.named_directories);
        let mut sites = Vec::from_iter(named.map(|directory| real(directory)));
        sites.retain(|site| site.is_absolute());

        let replaced = deploy.delta.context.replaced.iter();
        let mut files =
            replaced.filter(|(name, is_removed)| is_content(name.as_ref(), *is_removed));
        let (name, _) = files.find(|(name, is_removed)| {
            // An application that serves its own files names their directory only in its code.
            let mut directories = name.rsplit('/').skip(1);
            let is_own =
                !self.latest.listens.is_empty() && directories.any(|one| PUBLIC.contains(&one));
            let path = tree::at(&deploy.root, name);
            *is_removed && is_own || sites.iter().any(|site| path.starts_with(site))
        })?;
        Some(format!(
            "a server on this host would publish the earlier {name} again"
        ))
    }
}

/// Returns whether a visitor could get something from a file that its author has taken away.
/// Scripts and styles change with every release, and go back with it.
fn is_content(name: &Path, is_removed: bool) -> bool {
    let extension = name.extension().and_then(|one| one.to_str());
    match extension.unwrap_or_default() {
        _ if tree::is_dependency(&name.to_string_lossy()) => false,
        "php" => is_removed,
        "css" | "map" => false,
        _ => !known_good::is_code(name),
    }
}

/// Describes a file that was edited together with a tied one, and would stay.
fn divided_edit(suspects: &[Suspect], tied: &[&Suspect]) -> Option<String> {
    let is_edit = |one: &&Suspect| {
        matches!(one.change.part, Part::Definition | Part::Configuration)
            && one.change.state != State::Good
            && one.change.subject.starts_with('/')
            && !one.is_cosmetic()
    };
    let is_with = |one: &Suspect, lead: &Suspect| {
        let [a, b] = [one.change.at, lead.change.at];
        a.since(b).max(b.since(a)) <= MAX_BURST_GAP
    };

    // The time of a removal is that of its directory, which the tied edit may have changed.
    let mut others = suspects.iter().filter(is_edit).filter(|one| {
        one.change.kind != Kind::Removed
            && tied
                .iter()
                .all(|lead| lead.change.subject != one.change.subject)
    });
    let other = others.find(|one| {
        tied.iter()
            .copied()
            .filter(is_edit)
            .any(|lead| is_with(one, lead))
    })?;
    Some(format!(
        "{} changed with it and would stay, in a combination that has never run",
        other.change.subject
    ))
}
