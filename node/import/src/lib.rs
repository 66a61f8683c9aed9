//! Converts the checks of Monit, NRPE and Consul to Hale's configuration.
//!
//! Each format has a reader that produces an `Inventory`. The plan ties its checks to the services of
//! the [`Host`], and the [`Report`] prints the result. Nothing here runs a check or writes a file.

mod commands;
mod consul;
mod files;
mod host;
mod inventory;
mod monit;
mod nrpe;
mod plan;
mod report;
pub mod restarters;
mod secrets;
#[cfg(test)]
mod tests;

pub use files::Error;
pub use host::Host;
pub use inventory::{Line, Remark};
pub use plan::Options;
pub use report::Report;

use inventory::Inventory;
use std::path::{Path, PathBuf};

/// A program whose checks can be imported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are those of the products")]
pub enum Format {
    Monit,
    Nrpe,
    Consul,
}

impl Format {
    /// All formats.
    pub const ALL: [Self; 3] = [Self::Monit, Self::Nrpe, Self::Consul];

    /// Returns the name of the product.
    pub fn title(self) -> &'static str {
        match self {
            Self::Monit => "Monit",
            Self::Nrpe => "NRPE",
            Self::Consul => "Consul",
        }
    }

    /// Returns where its packages and its own installer put the configuration.
    pub fn usual_paths(self) -> &'static [&'static str] {
        match self {
            Self::Monit => &[
                "/etc/monitrc",
                "/etc/monit/monitrc",
                "/etc/monit.conf",
                "/usr/local/etc/monitrc",
            ],
            Self::Nrpe => &["/etc/nagios/nrpe.cfg", "/usr/local/nagios/etc/nrpe.cfg"],
            Self::Consul => &["/etc/consul.d", "/etc/consul"],
        }
    }

    /// Returns the first of those that exists.
    pub fn installed(self) -> Option<PathBuf> {
        let mut paths = self.usual_paths().iter().map(Path::new);
        let found = paths.find(|path| !hale_host::path::is_absent(path))?;
        Some(found.to_owned())
    }

    fn read(self, paths: &[PathBuf]) -> Result<Inventory, Error> {
        match self {
            Self::Monit => monit::read(paths),
            Self::Nrpe => nrpe::read(paths),
            Self::Consul => consul::read(paths),
        }
    }
}

/// Converts files or directories, with all that they include.
///
/// # Errors
/// If a file cannot be read or parsed, or the result would exceed a limit of the configuration.
pub fn import(
    sources: &[(Format, Vec<PathBuf>)],
    host: &Host,
    options: Options,
) -> Result<Report, Error> {
    let mut all = Inventory::default();
    let mut origins = vec![];
    for (format, paths) in sources {
        all.append(format.read(paths)?);
        let paths = Vec::from_iter(paths.iter().map(|path| path.to_string_lossy()));
        origins.push(format!("{} ({})", format.title(), paths.join(", ")));
    }

    let report = plan::make(all, origins, host, options);
    plan::validate(&report.to_toml()).map_err(Error::Invalid)?;
    Ok(report)
}
