//! The configuration of this host's node, to which `hale watch` adds its checks.

use crate::cli::config::DEFAULT_FILE;
use crate::cli::running::Running;
use crate::cli::{CliError, Client, Globals};
use hale_config::{Config, fragments};
use hale_host::proc;
use hale_model::{HostName, ServiceName};
use hale_node::daemon::{ConfigSource, NodeError, Overrides};
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

/// This host's node, whether or not it runs.
pub(super) struct LocalNode {
    pub(super) file: PathBuf,
    data_dir: PathBuf,
    running: Option<Running>,
}

impl LocalNode {
    pub(super) async fn find(file: Option<PathBuf>, globals: &Globals) -> Result<Self, CliError> {
        if globals.addr.is_some() {
            let next = "run it on that host, without --addr and HALE_ADDR";
            return Err(CliError::usage(
                "`hale watch` works only on this host's node",
                next,
            ));
        }

        // A node that is not running is no error: it reads the files when it starts.
        let data_dir = globals.data_dir();
        let running = match Running::find(&data_dir).await {
            Ok(found) => found,
            Err(CliError::NoNode(_) | CliError::Unreachable { .. }) => {
                let file = file.unwrap_or_else(|| DEFAULT_FILE.into());
                return Ok(Self {
                    file,
                    data_dir,
                    running: None,
                });
            }
            Err(error) => return Err(error),
        };

        let Some(loaded) = running.status.config.file.as_ref() else {
            let next = "create one, which may be empty, and start the node with `--config FILE`";
            return Err(CliError::failure(
                "the node runs without a configuration file",
                next,
            ));
        };

        // A relative path is relative to the node's working directory.
        let directory = running
            .pid
            .and_then(|pid| proc::of(pid.as_raw_nonzero().get()).cwd().ok());
        let loaded = directory.unwrap_or_default().join(loaded);

        // A check that is saved beside any other file would never be loaded.
        if let Some(other) =
            file.filter(|file| fs::canonicalize(file).ok() != fs::canonicalize(&loaded).ok())
        {
            let what = format!(
                "the node reads {}, not {}",
                loaded.display(),
                other.display()
            );
            return Err(CliError::usage(what, "omit --config and HALE_CONFIG"));
        }

        Ok(Self {
            file: loaded,
            data_dir,
            running: Some(running),
        })
    }

    pub(super) fn client(&self) -> Option<&Client> {
        Some(&self.running.as_ref()?.client)
    }

    pub(super) fn host(&self) -> Option<&HostName> {
        Some(&self.running.as_ref()?.status.host)
    }

    pub(super) fn runs_as_root(&self) -> bool {
        let own = rustix::process::geteuid().as_raw();
        self.data_dir.metadata().map_or(own, |found| found.uid()) == 0
    }

    /// Returns the file in which `hale watch` keeps a check.
    pub(super) fn file_of(&self, name: &ServiceName) -> PathBuf {
        fragments::directory(&self.file).join(format!("watch-{name}.toml"))
    }

    fn source(&self) -> ConfigSource {
        ConfigSource::new(Overrides {
            config: Some(self.file.clone()),
            data_dir: Some(self.data_dir.clone()),
            ..Overrides::default()
        })
    }

    /// Returns the configuration, with the services that the node discovers.
    pub(super) fn discover(&self) -> Result<Config, CliError> {
        let loaded = self.source().load_and_discover();
        loaded.map_err(|error| CliError::offline(NodeError::from(error), "correct that first"))
    }

    /// Writes or removes a fragment, and reloads the node. If that fails, the fragment is as before.
    pub(super) async fn replace(&self, path: &Path, text: Option<&str>) -> Result<(), CliError> {
        let before = match fs::read_to_string(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            read => Some(read.map_err(|source| CliError::file("read", path, source))?),
        };

        let write = |text| {
            self.write(path, text)
                .map_err(|source| CliError::file("write", path, source))
        };
        write(text)?;

        // The fragment may be valid alone and still conflict with the other files.
        let (applied, signalled) = match self.source().load() {
            Ok(_) => (self.reload().await, self.running.as_ref()),
            Err(error) => (Err(error.summary()), None),
        };
        applied.or_else(|why| {
            // The node may have loaded it after all, or may still do so.
            write(before.as_deref())?;
            if let Some(running) = signalled {
                let _ = running.signal();
            }
            Err(CliError::failure(
                format!("nothing was changed: {why}"),
                "see `hale config check`",
            ))
        })
    }

    fn write(&self, path: &Path, text: Option<&str>) -> io::Result<()> {
        let Some(text) = text else {
            return fs::remove_file(path);
        };

        DirBuilder::new()
            .recursive(true)
            .mode(0o755)
            .create(fragments::directory(&self.file))?;

        // It may hold a secret, and the node must be able to read it, as with the main file.
        let (main, unfinished) = (self.file.metadata()?, path.with_extension("unfinished"));
        let _ = fs::remove_file(&unfinished);
        let mut file = File::options()
            .write(true)
            .create_new(true)
            .mode(main.mode() & 0o644)
            .open(&unfinished)?;
        if rustix::process::geteuid().is_root() {
            fchown(&file, Some(main.uid()), Some(main.gid()))?;
        }

        // The rename keeps a reload from reading half of the file.
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(unfinished, path)
    }

    async fn reload(&self) -> Result<(), String> {
        match &self.running {
            Some(running) => running.reload().await.map(drop),
            None => Ok(()),
        }
    }
}
