//! The images that a host can boot.

use serde::Deserialize;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// The value of `image` in `case.toml`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Image {
    /// A container with the common servers. CI uses no other.
    #[default]
    Base,
    /// A container with more servers.
    Servers,
    /// A virtual machine, which has a kernel of its own.
    Vm,
}

impl Image {
    /// Returns the image's directory, and builds it if it is missing.
    pub(crate) fn build(self) -> Result<PathBuf, String> {
        let script = match self {
            Self::Base => "tests/gallery/image",
            Self::Servers => "tests/gallery/image-servers",
            Self::Vm => "tests/gallery/vm/image",
        };
        let output = Command::new(hale_harness::repository().join(script))
            .stdin(Stdio::null())
            .output()
            .map_err(|e| format!("cannot run {script}: {e}"))?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        if !stderr.is_empty() {
            eprintln!("{}", stderr.trim());
        }
        if !output.status.success() {
            let why = stderr.lines().next();
            return Err(why.unwrap_or("cannot build the image").to_owned());
        }
        Ok(String::from_utf8_lossy(&output.stdout).trim().into())
    }
}
