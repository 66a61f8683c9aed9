//! The operations of `file` that roll themselves back.

use crate::steps::prelude::*;

/// A `file` step that rolls itself back.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct PathStep {
    /// An absolute path, or a list of them.
    pub path: Template,
    /// The change.
    #[serde(flatten)]
    pub operation: PathOperation,
}

/// The change of a [`PathStep`].
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "snake_case", tag = "operation")]
pub enum PathOperation {
    /// Sets the owner.
    Owner {
        /// `USER`, `USER:GROUP`, `USER:` or `:GROUP`, as for `chown`.
        owner: Template,
        /// Whether to include everything below a directory.
        recursive: bool,
        /// The maximum number of changes.
        limit: u32,
    },
    /// Sets the permissions.
    Mode {
        /// An octal or symbolic mode.
        mode: Template,
        /// Whether to include everything below a directory.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        recursive: bool,
        /// The maximum number of changes.
        #[serde(skip_serializing_if = "Option::is_none")]
        limit: Option<u32>,
    },
    /// Ensures that a directory exists.
    Directory {
        /// Its owner.
        owner: Option<Template>,
        /// Its mode.
        mode: Option<Template>,
    },
    /// Renames a file or directory.
    MoveAside {
        /// The directory to move it to, instead of its own.
        #[serde(skip_serializing_if = "Option::is_none")]
        to: Option<Template>,
    },
    /// Replaces lines.
    Edit {
        /// A regular expression that selects the lines.
        pattern: Template,
        /// Their replacement.
        line: Template,
        /// Whether to append the line if none matches.
        append: bool,
        /// A command that must succeed afterwards.
        validate: Vec<Template>,
    },
    /// Replaces the matches of a regular expression in the whole text.
    Replace {
        /// The regular expression.
        pattern: Template,
        /// The replacement, in which `\1` is the first group.
        replacement: Template,
        /// A command that must succeed afterwards.
        validate: Vec<Template>,
    },
    /// Creates a file or replaces its content.
    Write {
        /// The content.
        content: Template,
        /// Its owner.
        owner: Option<Template>,
        /// Its mode.
        mode: Option<Template>,
        /// A command that must succeed afterwards.
        validate: Vec<Template>,
    },
    /// Creates a file from others.
    Copy {
        /// The files to join.
        source: Vec<Template>,
        /// Its owner.
        owner: Option<Template>,
        /// Its mode.
        mode: Option<Template>,
        /// A command that must succeed afterwards.
        validate: Vec<Template>,
    },
    /// Creates or replaces a symbolic link.
    Symlink {
        /// What it points to.
        target: Template,
    },
}

impl PathStep {
    /// Returns the command that must succeed after the change. It may be empty.
    pub fn validator(&self) -> &[Template] {
        match &self.operation {
            PathOperation::Edit { validate, .. }
            | PathOperation::Replace { validate, .. }
            | PathOperation::Write { validate, .. }
            | PathOperation::Copy { validate, .. } => validate,
            _ => &[],
        }
    }

    /// Returns the templates other than `path`.
    fn values(&self) -> Vec<&Template> {
        let mut all = vec![];
        match &self.operation {
            PathOperation::Owner { owner: one, .. }
            | PathOperation::Mode { mode: one, .. }
            | PathOperation::Symlink { target: one } => all.push(one),
            PathOperation::Directory { owner, mode } => all.extend(owner.iter().chain(mode)),
            PathOperation::MoveAside { to } => all.extend(to),
            PathOperation::Edit {
                pattern, line: new, ..
            }
            | PathOperation::Replace {
                pattern,
                replacement: new,
                ..
            } => all.extend([pattern, new]),
            PathOperation::Write {
                content,
                owner,
                mode,
                ..
            } => {
                all.extend([content].into_iter().chain(owner).chain(mode));
            }
            PathOperation::Copy {
                source,
                owner,
                mode,
                ..
            } => {
                all.extend(source.iter().chain(owner).chain(mode));
            }
        }
        all.extend(self.validator());
        all
    }
}

impl StepType for PathStep {
    fn flow(&self) -> Flow<'_> {
        let used = match self.operation {
            PathOperation::Owner { .. }
            | PathOperation::Mode { .. }
            | PathOperation::Directory { .. }
            | PathOperation::MoveAside { .. } => Use::Target,
            _ => Use::Code,
        };
        Flow::new(Output::Measured)
            .input(Use::Path, [&self.path])
            .payload(used, self.values())
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Paths(self)
    }

    fn effects(&self, env: &Env) -> Vec<Effect> {
        let on_paths = |command: &[&str]| {
            let on_one = |path: &String| commands::like(&[command, &[path.as_str()]].concat());
            words(&self.path, env).iter().flat_map(on_one).collect()
        };
        commands::as_change(match &self.operation {
            PathOperation::Mode { mode, .. } => on_paths(&["chmod", &words(mode, env).concat()]),
            PathOperation::MoveAside { .. } => on_paths(&["mv"]),
            _ => vec![],
        })
    }

    fn paths(&self) -> Vec<(&Template, Access)> {
        let others = match &self.operation {
            PathOperation::Copy { source, .. } => Access::Read.to(source),
            PathOperation::MoveAside { to } => Access::Change.to(to),
            PathOperation::Symlink { target } => Access::Change.to([target]),
            _ => vec![],
        };
        [Access::Change.to([&self.path]), others].concat()
    }

    fn restores(&self) -> Option<String> {
        let property = match self.operation {
            PathOperation::Owner { .. } => "owner",
            PathOperation::Mode { .. } => "mode",
            PathOperation::MoveAside { .. } => "name",
            PathOperation::Edit { .. } | PathOperation::Replace { .. } => "content",
            _ => "state",
        };
        Some(format!("the previous {property} of {}", self.path.as_str()))
    }

    fn preview(&self) -> Preview<'_> {
        Preview::Description
    }
}
