//! The `[decision] mode` of a node under test.

use serde::Deserialize;
use std::path::Path;
use std::process::{Command, Stdio};
use std::str::FromStr;

/// How much a node may do unattended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub(crate) enum Mode {
    Observe,
    Ask,
    Safe,
    Auto,
}

impl Mode {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Observe => "observe",
            Self::Ask => "ask",
            Self::Safe => "safe",
            Self::Auto => "auto",
        }
    }
}

impl FromStr for Mode {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        [Self::Observe, Self::Ask, Self::Safe, Self::Auto]
            .into_iter()
            .find(|mode| mode.as_str() == text)
            .ok_or_else(|| format!("unknown mode `{text}`; use observe, ask, safe or auto"))
    }
}

impl TryFrom<String> for Mode {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

/// Returns whether this binary has modes. Hale 0.5 has none and rejects the configuration key.
pub(crate) fn is_supported_by(hale: &Path) -> Result<bool, String> {
    let failure = |cause: String| format!("cannot run `{} node --help`: {cause}", hale.display());
    let help = Command::new(hale)
        .args(["node", "--help"])
        .stdin(Stdio::null())
        .output()
        .map_err(|e| failure(e.to_string()))?;
    if !help.status.success() {
        return Err(failure(help.status.to_string()));
    }
    let help = String::from_utf8_lossy(&help.stdout);
    let mut words = help.split(|c: char| !c.is_alphanumeric() && c != '-');
    Ok(words.any(|word| word == "--mode"))
}
