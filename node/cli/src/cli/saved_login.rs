//! The session that `hale login` stores for later commands.

use super::CliError;
use hale_storage::data_dir::write_private;
use serde::{Deserialize, Serialize};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

#[derive(Serialize, Deserialize)]
pub(super) struct SavedLogin {
    /// The URL of the node. The token is sent to no other.
    pub(super) addr: String,
    pub(super) token: String,
    pub(super) ca_file: Option<PathBuf>,
}

fn path() -> Option<PathBuf> {
    let variable = |name| {
        std::env::var_os(name)
            .filter(|v| !v.is_empty())
            .map(PathBuf::from)
    };
    let config = variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")?.join(".config")))?;
    Some(config.join("hale/login.json"))
}

fn failed(action: &'static str, source: io::Error) -> CliError {
    let path = path().unwrap_or_else(|| "$HOME/.config/hale/login.json".into());
    CliError::file(action, path, source)
}

impl SavedLogin {
    /// Returns the saved login. An unreadable home directory, as under `sudo -u`, has none.
    pub(super) fn load() -> Result<Option<Self>, CliError> {
        let Some(bytes) = path().and_then(|path| std::fs::read(path).ok()) else {
            return Ok(None);
        };
        serde_json::from_slice(&bytes)
            .map_err(|_| failed("read", io::Error::other("it is damaged; delete it")))
    }

    pub(super) fn save(&self) -> Result<(), CliError> {
        let write = || {
            let path = path().ok_or_else(|| io::Error::other("HOME is not set"))?;
            let mut builder = std::fs::DirBuilder::new();
            builder
                .recursive(true)
                .mode(0o700)
                .create(path.with_file_name(""))?;
            write_private(&path, &serde_json::to_vec(self)?).map_err(io::Error::other)
        };
        write().map_err(|source| failed("write", source))
    }

    pub(super) fn delete() -> Result<(), CliError> {
        path()
            .map_or(Ok(()), std::fs::remove_file)
            .map_err(|source| failed("delete", source))
    }
}
