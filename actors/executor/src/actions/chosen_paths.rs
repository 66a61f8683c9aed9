//! Tests the paths that a playbook took from log text or from a file, before a step uses them.

use super::attempt::blocking;
use crate::actions::ActionError::{self, Failed, Refused};
use hale_host::belonging::Places;
use hale_host::path::{self, Access, Control, Last};
use hale_host::{Target, files};
use hale_playbooks::flow::origin::ChosenPath;
use hale_playbooks::{Env, Step, Template};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Fails if a step would reach further than the account that chose one of its paths.
pub(super) async fn check(step: &Step, env: &Env) -> Result<(), ActionError> {
    for chosen in &step.chosen_paths {
        let paths = absolute_paths(&chosen.template, env);
        if paths.is_empty() {
            continue;
        }
        let sources: Vec<PathBuf> = chosen
            .files
            .iter()
            .flat_map(|file| absolute_paths(file, env))
            .collect();
        let places = match chosen.is_logged {
            true => Some(Places::of(&service(env)).await?),
            false => None,
        };
        let chosen = chosen.clone();
        blocking(move || {
            let sources = source_files(&sources);
            paths.iter().try_for_each(|path| match &places {
                Some(places) if chosen.is_read_only && places.may(Access::Read, path) => Ok(()),
                Some(places) => places.check(path).map_err(|e| Refused(e.to_string())),
                None => check_sources(&chosen, &sources, path),
            })
        })
        .await?;
    }
    Ok(())
}

/// Returns the configured service. A playbook's `target` supplies only a missing unit, because its
/// paths may come from the log too.
fn service(env: &Env) -> Target {
    let configured = env.get("service").and_then(Value::as_object);
    let mut settings = configured.cloned().unwrap_or_default();
    if let Some(unit) = hale_playbooks::target_settings(env).remove("unit") {
        settings.entry("unit").or_insert(unit);
    }
    Target {
        settings,
        ..Target::default()
    }
}

/// A template without a value has no paths; the step itself reports that.
fn absolute_paths(template: &Template, env: &Env) -> Vec<PathBuf> {
    let values = match template.render(env) {
        Ok(Value::Array(values)) => values,
        value => value.into_iter().collect(),
    };
    let paths = values.iter().filter_map(Value::as_str).map(PathBuf::from);
    paths.filter(|path| path.is_absolute()).collect()
}

/// Returns some files, the matches of globs and the entries of directories, each with its authors.
fn source_files(sources: &[PathBuf]) -> BTreeMap<PathBuf, Control> {
    let around = |source: &PathBuf| {
        [
            vec![source.clone()],
            files::expand(source),
            files::expand(&source.join("*")),
        ]
    };
    let with_authors = |file: PathBuf| {
        let authors = path::resolve(&file, Last::Follow).ok()?.authors();
        Some((file, authors))
    };
    sources
        .iter()
        .flat_map(around)
        .flatten()
        .filter_map(with_authors)
        .collect()
}

/// Accepts a path that the authors of all sources could use, or those of one that spells it out.
fn check_sources(
    chosen: &ChosenPath,
    sources: &BTreeMap<PathBuf, Control>,
    path: &Path,
) -> Result<(), ActionError> {
    // The playbook itself has named the sources.
    if sources.contains_key(path) {
        return Ok(());
    }
    let mut everyone = Control::default();
    sources.values().for_each(|authors| everyone.merge(authors));
    let vouches = |(file, authors): (&PathBuf, &Control)| {
        let text = files::read_config(file).unwrap_or_default();
        let mut words = text.split(|c: char| !c.is_alphanumeric() && !"/._-@+".contains(c));
        words.any(|word| Path::new(word) == path) && check_named(chosen, authors, path).is_ok()
    };
    check_named(chosen, &everyone, path)
        .or_else(|why| sources.iter().any(vouches).then_some(()).ok_or(why))
}

fn check_named(chosen: &ChosenPath, authors: &Control, path: &Path) -> Result<(), ActionError> {
    if authors.is_root_alone() {
        return Ok(());
    }
    let place = path::before_wildcards(path);
    let checked = path::resolve_for(authors, &place, Last::Follow).and_then(|found| {
        match chosen.is_read_only && place == path {
            true => found.require(Access::Read),
            false => found
                .require(Access::Own)
                .or_else(|_| found.require(Access::Replace)),
        }
    });
    checked.map_err(|e| Failed(format!("failed to open {}: {e}", path.display())))
}
