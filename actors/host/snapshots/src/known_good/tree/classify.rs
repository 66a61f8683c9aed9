//! Separates what a deploy has changed from what the service has written. No I/O.

use crate::known_good::{Attributes, layout};
use hale_host::files::log_name;
use std::path::Path;

/// The directories in which package managers install an application's dependencies.
const DEPENDENCIES: &str = "site-packages dist-packages node_modules vendor gems";
/// The files in which an application lists its dependencies.
const DECLARATIONS: &str = "Gemfile Gemfile.lock Pipfile Pipfile.lock composer.json composer.lock \
    package-lock.json package.json pnpm-lock.yaml poetry.lock pyproject.toml uv.lock yarn.lock";
const DATA_DIRECTORIES: &str = "attachments backup backups cache data files instance log logs media run \
    sessions spool state storage temp tmp upload uploads var";
const DATA_FILES: &str = "db db-journal db-shm db-wal sqlite sqlite-journal sqlite-shm sqlite-wal sqlite3 \
    sqlite3-journal sqlite3-shm sqlite3-wal rdb aof pid sock swp";
const LIBRARIES: &str = "so node class beam pm wsgi psgi cgi phtml inc jsx tsx wasm";
const TEMPLATES: &str =
    "html htm css j2 jinja jinja2 twig erb haml slim ejs hbs pug mustache tpl tmpl vue";

/// Returns whether a path is in a directory of dependencies, as far as its name shows.
pub fn is_dependency(name: &str) -> bool {
    dependency_directory(name).is_some()
}

/// Returns the outermost directory of dependencies on a path, as far as its name shows.
pub(crate) fn dependency_directory(name: &str) -> Option<&str> {
    let ends = name
        .match_indices('/')
        .map(|(at, _)| at)
        .chain([name.len()]);
    let mut directories = ends.map(|end| &name[..end]);
    directories.find(|path| layout::is_in(DEPENDENCIES, path.rsplit('/').next().unwrap_or(path)))
}

/// Returns the name of the innermost package on a path, without its vendor or version.
pub(crate) fn package_of(name: &str) -> Option<&str> {
    let parts = Vec::from_iter(name.split('/'));
    let at = parts
        .iter()
        .rposition(|part| layout::is_in(DEPENDENCIES, part))?;
    match parts[at..] {
        ["gems", versioned, _, ..] => versioned.rsplit_once('-').map(|(gem, _)| gem),
        ["vendor", _, package, _, ..] => Some(package),
        [_, scope, package, _, ..] if scope.starts_with('@') => Some(package),
        [_, package, ..] => Some(package),
        _ => None,
    }
}

pub(super) fn declares_dependencies(name: &str) -> bool {
    layout::is_in(DECLARATIONS, layout::name(name.as_ref()))
        || name.contains("requirements") && layout::has_extension(name.as_ref(), "txt")
}

pub(super) fn is_data_directory(name: &str) -> bool {
    layout::is_in(DATA_DIRECTORIES, name)
}

pub(super) fn is_data_file(name: &str) -> bool {
    !layout::is_code(name.as_ref())
        && (layout::has_extension(name.as_ref(), DATA_FILES)
            || name.contains(".log") && log_name::is_any_log(name))
}

pub(super) fn is_program(name: &str, attributes: Attributes) -> bool {
    let path = Path::new(name);
    // A link has every permission.
    let is_executable = attributes.mode & 0o102 == 0o100 && path.extension().is_none();
    name.is_empty()
        || is_executable
        || layout::is_code(path)
        || layout::has_extension(path, LIBRARIES)
}

/// What is known of a file that differs.
pub(super) struct Traits<'a> {
    pub(super) name: &'a str,
    pub(super) attributes: Attributes,
    pub(super) is_added: bool,
    /// Whether a package manager has installed it.
    pub(super) is_dependency: bool,
    /// Whether Git has another version of it than before.
    pub(super) is_committed: bool,
    /// Whether a tool has copied it here with its time.
    pub(super) is_copy: bool,
    /// Whether the service's account could have made the change.
    pub(super) is_writable: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Author {
    /// A deploy.
    Deploy,
    /// A deploy, if one has changed other files at that moment.
    Companion,
    /// The service, for all that Hale knows.
    Service,
}

pub(super) fn author(file: &Traits<'_>) -> Author {
    let path = Path::new(file.name);
    let is_program = is_program(file.name, file.attributes);
    let is_source = layout::has_extension(path, TEMPLATES) || layout::is_settings(path);
    let is_among_data = file.name.rsplit('/').skip(1).any(is_data_directory);
    let is_foreign = file.is_copy || !file.is_writable;
    match file.is_added {
        _ if file.is_committed || file.is_dependency && (is_program || is_foreign) => {
            Author::Deploy
        }
        _ if file.is_dependency => Author::Companion,
        false if is_program => Author::Deploy,
        _ if is_among_data && (file.is_writable || !is_program) => Author::Service,
        false if is_source && is_foreign || file.is_copy && !file.is_writable => Author::Deploy,
        false if is_source || is_foreign => Author::Companion,
        true if is_program && is_foreign => Author::Deploy,
        true if is_source && is_foreign || file.is_copy && !file.is_writable => Author::Companion,
        _ => Author::Service,
    }
}
