//! The step types that compute values and list what is on the host.

use crate::expr::{Env, EvalError, Expr, Template};
use serde::Serialize;
use serde_json::{Map, Value};

/// A `value` step.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ValueStep {
    /// The values, in the order of evaluation.
    pub values: Vec<NamedValue>,
    /// Why the paths among them are safe to use although an account may have chosen them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verified: Option<String>,
}

/// One entry of a [`ValueStep`].
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct NamedValue {
    /// The field of the result.
    pub name: String,
    /// Its value.
    pub expression: Expr,
}

impl ValueStep {
    /// Returns the step's result.
    ///
    /// # Errors
    /// If an expression has no value.
    pub fn evaluate(&self, env: &Env) -> Result<Value, EvalError> {
        let mut result = Value::Object(Map::new());
        for NamedValue { name, expression } in &self.values {
            result[name] = expression.prepare(env)?.evaluate(&[("result", &result)])?;
        }
        Ok(result)
    }
}

/// An `inspect` step.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct InspectStep {
    /// What it lists.
    pub source: Source,
    /// Globs, or lists of exact paths.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub path: Vec<Template>,
    /// The levels to descend into directories.
    pub depth: Option<u32>,
    /// Whether to follow the links that `path` names.
    pub follow: Option<bool>,
    /// The number of bytes to read from the end of each file.
    pub tail: Option<u64>,
    /// The list of [`Source::List`].
    pub items: Option<Template>,
    /// A regular expression for the item's main text.
    pub pattern: Option<Template>,
    /// The files and directory trees to leave out.
    pub skip: Option<Expr>,
    /// The items to keep.
    #[serde(rename = "where")]
    pub filter: Option<Expr>,
    /// An item's sort key.
    pub sort: Option<Expr>,
    /// An item's entry in the result.
    pub select: Option<Expr>,
    /// The number of items after which the rest is dropped.
    pub first: Option<u32>,
    /// The number of items above which the step fails.
    pub limit: Option<u32>,
}

/// What an `inspect` step lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Source {
    /// Directory entries.
    Files,
    /// Lines of files.
    Lines,
    /// Processes.
    Processes,
    /// Descriptors of regular files.
    OpenFiles,
    /// The entries of a list.
    List,
}

impl Source {
    /// Returns the fields of an item, separated by spaces, if they are fixed.
    pub fn fields(self) -> Option<&'static str> {
        Some(match self {
            Self::Files => {
                "path name directory depth type size_bytes disk_bytes age_seconds changed_seconds \
                 owner group uid gid mode permissions links target real_path is_open text entries"
            }
            Self::Lines => "path number text groups previous",
            Self::Processes => {
                "pid parent name state cmdline age_seconds cpu_seconds owner uid unit program cwd \
                 nice has_terminal threads rss_bytes open_files open_files_limit"
            }
            Self::OpenFiles => {
                "pid name owner uid unit path descriptor disk_bytes is_deleted writes"
            }
            Self::List => return None,
        })
    }
}

impl InspectStep {
    /// Returns the step's templates.
    pub fn templates(&self) -> Vec<&Template> {
        self.path
            .iter()
            .chain(&self.items)
            .chain(&self.pattern)
            .collect()
    }
}
