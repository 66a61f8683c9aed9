//! Reads the version of a service's package and the image of its container.

use super::running::Running;
use super::{Snapshot, compare, layout, sources};
use crate::facts::{Facts, Tool};
use hale_model::ServiceName;
use hale_model::change::{Change, Part, State};
use std::path::Path;

const IMAGE_FORMAT: &str = r#"--format={{.Config.Image}} ({{printf "%.19s" .Image}})"#;

async fn first_line(tool: Tool, arguments: &[&str]) -> Option<String> {
    let output = Box::pin(tool.run(arguments)).await.ok()?.checked().ok()?;
    Some(output.stdout.lines().next()?.replace('\t', " "))
}

/// Returns the name and version of the package that installed a program.
pub(super) async fn package(program: &Path) -> Option<String> {
    let is_packaged = layout::is_below(program, "/usr /bin /sbin /lib /opt");
    let program = program.to_str().filter(|_| is_packaged)?;
    // dpkg may know a file by its name from before `/bin` was merged into `/usr`.
    for name in [program, program.trim_start_matches("/usr")] {
        if let Some(owner) = first_line(Tool::DpkgSearch, &["--", name]).await {
            let package = owner.split([':', ',']).next()?;
            return first_line(Tool::DpkgShow, &["--", package]).await;
        }
    }
    first_line(Tool::RpmOwner, &["--", program]).await
}

/// Returns the name of the container that a command line runs.
fn container(command: &str) -> Option<&str> {
    let words: Vec<&str> = command.split([' ', '=']).collect();
    let is_engine = layout::is_in("docker podman", layout::name(Path::new(words.first()?)));
    let name = match words.iter().position(|word| *word == "--name") {
        Some(option) => words.get(option + 1),
        None => words.last().filter(|_| words.contains(&"start")),
    };
    name.copied().filter(|_| is_engine)
}

/// Returns the image of the container that the setting `container` or the unit names.
pub(super) async fn image(facts: &Facts, running: &Running) -> Option<String> {
    let command = sources::command_line(running.property("ExecStart"));
    let name = facts.target().text("container").or(container(command))?;
    let arguments = [IMAGE_FORMAT, "--", name];
    match first_line(Tool::DockerInspect, &arguments).await {
        None => first_line(Tool::PodmanInspect, &arguments).await,
        found => found,
    }
}

/// Reports a value that differs, if both are known.
pub(super) fn differing<T: PartialEq + std::fmt::Display>(
    service: &ServiceName,
    (part, subject): (Part, &str),
    old: &Option<T>,
    new: &Option<T>,
) -> Option<Change> {
    let (old, new) = old.as_ref().zip(new.as_ref()).filter(|(a, b)| a != b)?;
    let predicate = format!("changed from {old} to {new}");
    Some(compare::change(service, part, subject, &predicate))
}

pub(super) const PACKAGE: (Part, &str) = (Part::Release, "package");
pub(super) const IMAGE: (Part, &str) = (Part::Definition, "container image");

/// Compares the image, and the package if the program is among the changed `files`.
pub(super) async fn changes(
    facts: &Facts,
    service: &ServiceName,
    old: &Snapshot,
    running: &Running,
    files: &[Change],
) -> Vec<Change> {
    let mut found = vec![];
    if let Some(program) = &old.program
        && let Some(at) = replaced_at(program, files)
    {
        let change = differing(service, PACKAGE, &old.package, &package(program).await);
        found.extend(change.map(|change| Change { at, ..change }));
    }
    if old.image.is_some() {
        let change = differing(service, IMAGE, &old.image, &image(facts, running).await);
        let state = State::Unverified;
        found.extend(change.map(|change| Change { state, ..change }));
    }
    found
}

pub(super) fn replaced_at(program: &Path, changes: &[Change]) -> Option<hale_model::Timestamp> {
    let is_it = |c: &&Change| c.part == Part::Release && Path::new(&c.subject) == program;
    changes.iter().find(is_it).map(|change| change.at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_container_engine_names_a_container() {
        assert_eq!(container("/usr/bin/docker run --name=a b:1"), Some("a"));
        assert_eq!(container("podman start -a shop"), Some("shop"));
        assert_eq!(container("/usr/bin/docker run b:1"), None);
        assert_eq!(container("/usr/bin/gunicorn --name shop"), None);
    }
}
