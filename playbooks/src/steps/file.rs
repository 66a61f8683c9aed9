//! `file`: inspects or changes files. The operations that roll themselves back are in [`path`].

pub mod mode;
pub mod path;

use super::prelude::*;
use mode::FileMode;
use path::{PathOperation, PathStep};

pub(super) const DEFINITION: Definition =
    Definition::of::<Written>(Probing::NeedsExpect).with(check);

const DEFAULT_LIMIT: u32 = 1000;

const FILE_KEYS: &[rules::Key] = &[
    ("owner", "owner directory write copy", "owner"),
    ("recursive", "owner mode", ""),
    ("mode", "mode directory write copy", "mode"),
    ("pattern", "edit replace", "edit replace"),
    ("line", "edit", "edit"),
    ("append", "edit", ""),
    ("replacement", "replace", "replace"),
    ("content", "write", "write"),
    ("source", "copy", "copy"),
    ("target", "symlink", "symlink"),
    ("to", "move_aside", ""),
    ("validate", "edit replace write copy", ""),
    ("where", "sweep", "sweep"),
    ("skip", "sweep", ""),
    ("depth", "sweep", ""),
    ("older_than", "stat truncate delete compress", ""),
    ("min_bytes", "stat truncate delete compress", ""),
    ("limit", "stat truncate delete compress owner mode", ""),
];

/// The fields of `item` in the condition of a `sweep`.
const SWEEP_FIELDS: &str = "path name type size_bytes age_seconds changed_seconds accessed_seconds";

fields! {
    /// Inspects or changes files on this host. Result: `{exists, size_bytes, age_seconds, count,
    /// free_bytes, used_percent}`. The operations from `owner` on roll themselves back. Their
    /// result: `{changed, count}`.
    struct Written {
        /// An absolute path or glob. Symbolic links that lead out of its directory are not
        /// followed.
        path: Template = must(Want::Template),
        /// The operation. Default `stat`.
        operation: String = may(Want::OneOf(&[
            "stat", "truncate", "delete", "compress", "release", "sweep", "owner", "mode",
            "directory", "move_aside", "edit", "replace", "write", "copy", "symlink",
        ])),
        /// With `owner`, `directory`, `write` or `copy`: `USER`, `USER:GROUP`, `USER:` or `:GROUP`.
        owner: Option<Template> = may(Want::Template),
        /// With `owner` or `mode`: whether to include everything below a directory. Default false.
        recursive: bool = may(Want::Bool),
        /// With `mode`, `directory`, `write` or `copy`: a symbolic mode, or an octal one in quotes.
        mode: Option<Template> = may(Want::Template),
        /// With `edit` or `replace`: a regular expression that selects what to replace.
        pattern: Option<Template> = may(Want::Template),
        /// With `replace`: the new text, in which `\1` is the first group.
        replacement: Option<Template> = may(Want::Template),
        /// With `write`: the file's content.
        content: Option<Template> = may(Want::Template),
        /// With `copy`: the files to join.
        source: Vec<Template> = may(Want::OneOrMore(&Want::Template)),
        /// With `symlink`: what the link points to.
        target: Option<Template> = may(Want::Template),
        /// With `move_aside`: another directory to move it to.
        to: Option<Template> = may(Want::Template),
        /// With `edit`: the new line.
        line: Option<Template> = may(Want::Template),
        /// With `edit`: whether to append the line if none matches. Default false.
        append: bool = may(Want::Bool),
        /// With `edit`, `replace`, `write` or `copy`: a command that must succeed afterwards, or
        /// the file is restored.
        validate: Vec<Template> = may(Want::List(&Want::Template)),
        /// With `truncate`: the size to keep from the end of the file. Default 0.
        keep_bytes: u64 = may(Want::Bytes) or 0,
        /// With `truncate`: keeps whole records of this size instead of whole lines.
        record_bytes: Option<u64> = may(Want::Whole(1, 1 << 20)),
        /// With `sweep`: a condition on `item` that selects the entries to delete.
        filter as "where": Option<Expr> = may(Want::Condition(&["item"])),
        /// With `sweep`: a condition on `item` that spares an entry and all below it.
        skip: Option<Expr> = may(Want::Condition(&["item"])),
        /// With `sweep`: the number of levels to descend. Default 24.
        depth: Option<u32> = may(Want::Whole(1, 24)),
        /// Selects only files of at least this age.
        older_than: Option<Duration> = may(Want::Duration(10 * YEAR_SECONDS)),
        /// Selects only files of at least this size.
        min_bytes: Option<u64> = may(Want::Bytes),
        /// The maximum number of files. If more match, the step fails without changing any. Default
        /// 1000.
        limit: Option<u32> = may(Want::Whole(1, 1_000_000)),
    }
}

/// A `file` step that has no rollback of its own.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct FileStep {
    /// An absolute path or glob. Symbolic links that lead out of its directory are not followed.
    pub path: Template,
    /// The operation.
    #[serde(flatten)]
    pub operation: FileOperation,
    /// The minimum age of a file.
    pub older_than: Option<Duration>,
    /// The minimum size of a file.
    pub min_bytes: Option<u64>,
    /// The maximum number of files. If more match, the step fails without changing any.
    pub limit: u32,
}

/// The operation of a [`FileStep`].
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "snake_case", tag = "operation")]
pub enum FileOperation {
    /// Reads the size and age of matching files, and the usage of their file system.
    Stat,
    /// Cuts matching files to their last `keep_bytes`, in place (writers keep their handle).
    Truncate {
        /// The size to keep from the end.
        keep_bytes: u64,
        /// The size of a binary file's records. Without it, the kept part starts with a whole line.
        #[serde(skip_serializing_if = "Option::is_none")]
        record_bytes: Option<u64>,
    },
    /// Empties deleted logs through descriptors that are still open, given as `/proc/PID/fd/N`.
    Release,
    /// Deletes matching files.
    Delete,
    /// Compresses matching files with gzip and deletes the originals.
    Compress,
    /// Deletes any number of entries below a directory.
    Sweep {
        /// The condition on `item` that selects an entry.
        #[serde(rename = "where")]
        filter: Expr,
        /// The condition that spares an entry and everything below it.
        skip: Option<Expr>,
        /// The number of levels to descend.
        depth: Option<u32>,
    },
}

impl TryFrom<Written> for Action {
    type Error = String;

    fn try_from(step: Written) -> Result<Self, String> {
        let operation = match step.operation.as_str() {
            "" | "stat" => FileOperation::Stat,
            "truncate" => FileOperation::Truncate {
                keep_bytes: step.keep_bytes,
                record_bytes: step.record_bytes,
            },
            "release" => FileOperation::Release,
            "delete" => FileOperation::Delete,
            "compress" => FileOperation::Compress,
            "sweep" => FileOperation::Sweep {
                filter: required(step.filter, "where")?,
                skip: step.skip,
                depth: step.depth,
            },
            _ => return reversible(step).map(Self::Path),
        };
        Ok(Self::File(FileStep {
            path: step.path,
            operation,
            older_than: step.older_than,
            min_bytes: step.min_bytes,
            limit: step.limit.unwrap_or(DEFAULT_LIMIT),
        }))
    }
}

fn reversible(step: Written) -> Result<PathStep, String> {
    let (path, owner, mode, validate) = (step.path, step.owner, step.mode, step.validate);
    let operation = match step.operation.as_str() {
        "owner" => PathOperation::Owner {
            owner: required(owner, "owner")?,
            recursive: step.recursive,
            limit: step.limit.unwrap_or(DEFAULT_LIMIT),
        },
        "mode" => PathOperation::Mode {
            mode: required(mode, "mode")?,
            recursive: step.recursive,
            limit: step.limit,
        },
        "directory" => PathOperation::Directory { owner, mode },
        "move_aside" => PathOperation::MoveAside { to: step.to },
        "edit" => PathOperation::Edit {
            pattern: required(step.pattern, "pattern")?,
            line: required(step.line, "line")?,
            append: step.append,
            validate,
        },
        "replace" => PathOperation::Replace {
            pattern: required(step.pattern, "pattern")?,
            replacement: required(step.replacement, "replacement")?,
            validate,
        },
        "write" => PathOperation::Write {
            content: required(step.content, "content")?,
            owner,
            mode,
            validate,
        },
        "copy" => PathOperation::Copy {
            source: step.source,
            owner,
            mode,
            validate,
        },
        "symlink" => PathOperation::Symlink {
            target: required(step.target, "target")?,
        },
        other => return Err(format!("unknown operation `{other}`")),
    };
    Ok(PathStep { path, operation })
}

impl StepType for FileStep {
    fn flow(&self) -> Flow<'_> {
        let flow = Flow::new(Output::Measured).input(Use::Path, [&self.path]);
        let FileOperation::Sweep { filter, skip, .. } = &self.operation else {
            return flow;
        };
        flow.expressions(Use::Path, skip.iter().chain([filter]))
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Files(self).only_if(self.operation != FileOperation::Stat)
    }

    fn effects(&self, env: &Env) -> Vec<Effect> {
        match self.operation {
            FileOperation::Delete | FileOperation::Sweep { .. } => {
                commands::like(&["rm", &words(&self.path, env).concat()])
            }
            FileOperation::Stat
            | FileOperation::Truncate { .. }
            | FileOperation::Release
            | FileOperation::Compress => vec![],
        }
    }

    fn paths(&self) -> Vec<(&Template, Access)> {
        Access::Change.to((self.operation != FileOperation::Stat).then_some(&self.path))
    }
}

fn check(section: &str, node: &Node, root: &Node, findings: &mut Findings) {
    check_target(section, node, findings);
    rules::keys(node, "operation", "stat", FILE_KEYS, findings);
    for filter in [node.get("where"), node.get("skip")].into_iter().flatten() {
        let expression = filter.text().and_then(|text| Expr::parse(text).ok());
        rules::item_fields(filter, expression.as_ref(), SWEEP_FIELDS, findings);
    }
    if let Some(mode) = node.get("mode") {
        let is_valid = |text: &str| text.contains("${") || FileMode::parse(text).is_some();
        if !mode.text().is_some_and(is_valid) {
            let instead =
                "use octal digits in quotes, such as \"0640\", or a form such as u+rw,go-w";
            findings.error(
                mode.at,
                "`mode` is not an octal mode or a symbolic one",
                instead,
            );
        }
    }
    if let Some(validate) = node.get("validate") {
        super::command::check_line(validate, root, findings);
    }
}

fn check_target(section: &str, node: &Node, findings: &mut Findings) {
    if let Some(operation) = node.get("operation").filter(|o| o.text() != Some("stat")) {
        rules::read_only(section, "change files", operation.at, findings);
    }
    let of_truncate = ["keep_bytes", "record_bytes"];
    rules::only_with(node, "stat", "truncate", &of_truncate, findings);
    let Some(path) = node.get("path") else { return };
    let text = path.text().unwrap_or_default();
    if !(text.starts_with('/') || text.starts_with("${")) || text.split('/').any(|p| p == "..") {
        let instead = "use an absolute path without `..`, or `${service.log_path}`";
        findings.error(
            path.at,
            format!("`{text}` is not an absolute path"),
            instead,
        );
    }
}
