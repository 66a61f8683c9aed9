//! Lint findings, each with a position and a suggested fix.

use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt;

/// Whether the finding prevents the playbook from loading.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FindingSeverity {
    /// The playbook cannot be loaded.
    Error,
    /// The playbook can be loaded, but should be improved.
    Warning,
}

/// A position in a file. Lines and columns start at 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct Place {
    /// The line.
    pub line: u32,
    /// The character in the line.
    pub column: u32,
}

impl Place {
    /// The start of a file.
    pub const START: Self = Self { line: 1, column: 1 };
}

/// One problem in a playbook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The file, as it was named to the parser.
    pub file: String,
    /// The line, from 1.
    pub line: u32,
    /// The character in the line, from 1.
    pub column: u32,
    /// Whether the finding prevents the playbook from loading.
    pub severity: FindingSeverity,
    /// The problem.
    pub message: String,
    /// The suggested fix.
    pub instead: String,
}

impl Finding {
    /// Returns whether it prevents the playbook from loading.
    pub fn is_error(&self) -> bool {
        self.severity == FindingSeverity::Error
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let severity = match self.severity {
            FindingSeverity::Error => "error",
            FindingSeverity::Warning => "warning",
        };
        let Self {
            file,
            line,
            column,
            message,
            instead,
            ..
        } = self;
        write!(
            f,
            "{file}:{line}:{column}: {severity}: {message}\n    {instead}"
        )
    }
}

/// Collects the findings of one file.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    file: String,
    found: Vec<Finding>,
    /// The positions of inserted nodes, and where those came from.
    origins: BTreeMap<Place, String>,
}

/// The limit for one file. Further findings would be noise.
const MAX_FINDINGS: usize = 100;

impl Findings {
    pub(crate) fn of(file: &str) -> Self {
        Self {
            file: file.to_owned(),
            found: vec![],
            origins: BTreeMap::new(),
        }
    }

    pub(crate) fn error(
        &mut self,
        at: Place,
        message: impl Into<String>,
        instead: impl Into<String>,
    ) {
        self.add(FindingSeverity::Error, at, message.into(), instead.into());
    }

    pub(crate) fn warning(
        &mut self,
        at: Place,
        message: impl Into<String>,
        instead: impl Into<String>,
    ) {
        self.add(FindingSeverity::Warning, at, message.into(), instead.into());
    }

    fn add(&mut self, severity: FindingSeverity, at: Place, message: String, instead: String) {
        if self.found.len() < MAX_FINDINGS {
            let Place { line, column } = at;
            let message = match self.origins.get(&at) {
                Some(origin) => format!("{message} ({origin})"),
                None => message,
            };
            let file = self.file.clone();
            self.found.push(Finding {
                file,
                line,
                column,
                severity,
                message,
                instead,
            });
        }
    }

    /// Makes later findings at a position say where the nodes there came from.
    pub(crate) fn note_origin(&mut self, at: Place, origin: String) {
        self.origins.entry(at).or_insert(origin);
    }

    /// Returns whether the nodes at a position were inserted by expansion.
    pub(crate) fn is_inserted(&self, at: Place) -> bool {
        self.origins.contains_key(&at)
    }

    pub(crate) fn errors(&self) -> usize {
        self.found.iter().filter(|f| f.is_error()).count()
    }

    pub(crate) fn has_errors(&self) -> bool {
        self.found.iter().any(Finding::is_error)
    }

    /// Returns the findings in the order of their positions.
    pub(crate) fn sorted(mut self) -> Vec<Finding> {
        self.found.sort_by_key(|f| (f.line, f.column));
        self.found
    }
}

/// Returns the most similar known name, if `name` could be a misspelling of it.
pub fn nearest<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    // The cost is quadratic, so only the start of a long name counts.
    let start = |text: &str| String::from_iter(text.chars().take(128));
    let distance = |n: &str| strsim::levenshtein(&start(name), &start(n));
    let close = |n: &str| distance(n) <= 1 + n.len().min(name.len()) / 4;
    let near = known.into_iter().filter(|n| close(n));
    near.min_by_key(|n| distance(n))
}

/// Suggests the nearest known name, or else lists them all under a heading.
pub(crate) fn suggest<'a>(
    name: &str,
    known: impl IntoIterator<Item = &'a str>,
    heading: &str,
) -> String {
    let known = Vec::from_iter(known);
    match nearest(name, known.iter().copied()) {
        Some(near) => format!("did you mean `{near}`?"),
        None => format!("{heading}: {}", known.join(", ")),
    }
}
