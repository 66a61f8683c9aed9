//! `log_check`: counts the matching lines that were written since the run began.

use super::{Attempt, Tried, lock};
use crate::actions::ActionError::{self, Failed, Invalid};
use crate::run::ActionResult;
use hale_playbooks::Env;
use hale_playbooks::steps::log_check::LogStep;
use regex::bytes::RegexBuilder;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs::Metadata;
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// How much of a log's end is read, in bytes.
const MAX_READ_BYTES: u64 = 16 << 20;
/// The longest line that is matched, in bytes; a longer one is matched piece by piece.
const MAX_LINE_BYTES: u64 = 64 << 10;
/// The largest compiled pattern, in bytes.
const MAX_REGEX_BYTES: usize = 1 << 20;
/// How many logs one run remembers.
const MAX_LOGS: usize = 64;

/// The sizes of the logs when the run began.
#[derive(Debug, Default)]
pub struct Offsets(BTreeMap<PathBuf, Mark>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Mark {
    file: (u64, u64),
    len: u64,
}

fn mark(of: &Metadata) -> Mark {
    Mark {
        file: (of.dev(), of.ino()),
        len: of.len(),
    }
}

impl Offsets {
    /// Records a log's current size, unless one is already recorded.
    pub fn remember(&mut self, path: &Path) {
        if self.0.len() >= MAX_LOGS || self.0.contains_key(path) {
            return;
        }
        let nothing = Mark {
            file: (0, 0),
            len: 0,
        };
        let mark = hale_host::path::metadata(path).map_or(nothing, |m| mark(&m));
        self.0.insert(path.to_owned(), mark);
    }
}

/// Returns the log that a check names, or else the service's.
pub(super) fn path_of(named: Option<String>, env: &Env) -> Result<PathBuf, ActionError> {
    let known = env
        .get("service")
        .and_then(|s| s.get("log_path"))
        .and_then(Value::as_str);
    let missing =
        "the service has no `log_path`; add it to `[services.NAME]`, or set `path` in the check";
    let path = named
        .or_else(|| known.map(str::to_owned))
        .ok_or_else(|| Invalid(missing.into()))?;
    match Path::new(&path).is_absolute() {
        true => Ok(path.into()),
        false => Err(Invalid(format!("`{path}` is not an absolute path"))),
    }
}

pub(super) async fn run(attempt: &Attempt<'_>, step: &LogStep) -> Tried {
    let path = step.path.as_ref().map(|path| attempt.text(path));
    let path = path_of(path.transpose()?, attempt.env)?;
    let (pattern, min, max) = (&step.pattern, step.min_count, step.max_count);
    let pattern = RegexBuilder::new(pattern)
        .case_insensitive(true)
        .size_limit(MAX_REGEX_BYTES)
        .build()
        .map_err(|e| Invalid(format!("invalid regular expression `{pattern}`: {e}")))?;
    let since = {
        let mut offsets = lock(&attempt.context.offsets);
        offsets.remember(&path);
        offsets.0.get(&path).copied()
    };
    let from = path.clone();
    let counted = tokio::task::spawn_blocking(move || count(&from, since, &pattern)).await;
    let counted = counted.map_err(|e| Failed(format!("failed to scan {}: {e}", path.display())))?;
    let (count, example) =
        counted.map_err(|e| Failed(format!("failed to read {}: {e}", path.display())))?;
    let result = json!({"count": count, "example": example, "path": path});
    Ok(match count {
        n if n < min => {
            ActionResult::failed(result, format!("{n} lines match, expected at least {min}"))
        }
        n if n > max => {
            let example = example.unwrap_or_default();
            ActionResult::failed(
                result,
                format!("{n} lines match, expected at most {max}: {example}"),
            )
        }
        n => ActionResult::success(result, format!("{n} lines match")),
    })
}

fn count(
    path: &Path,
    since: Option<Mark>,
    pattern: &regex::bytes::Regex,
) -> std::io::Result<(u64, Option<String>)> {
    let mut file = hale_host::path::open(path)?;
    let now = mark(&file.metadata()?);
    // After a rotation or truncation, the whole file is new.
    let start = since
        .filter(|m| m.file == now.file && m.len <= now.len)
        .map_or(0, |m| m.len);
    file.seek(SeekFrom::Start(
        start.max(now.len.saturating_sub(MAX_READ_BYTES)),
    ))?;
    let mut reader = BufReader::new(file.take(MAX_READ_BYTES));
    let (mut count, mut example, mut line) = (0, None, vec![]);
    loop {
        line.clear();
        if (&mut reader)
            .take(MAX_LINE_BYTES)
            .read_until(b'\n', &mut line)?
            == 0
        {
            return Ok((count, example));
        }
        if pattern.is_match(&line) {
            count += 1;
            let text = String::from_utf8_lossy(&line);
            example.get_or_insert_with(|| crate::plan::cut(text.trim_end(), 300));
        }
    }
}
