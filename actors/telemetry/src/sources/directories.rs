//! The sizes of configured directories.

mod config;
mod sensor;

pub use config::DirectoryConfig;

use super::{Info, Source, Spec};
use crate::config::{MAX_SOURCES, at_most};
use crate::sensors::lock;
use crate::{Error, TelemetryConfig};
use hale_model::HostName;

pub(super) struct Definition;

impl Source for Definition {
    fn info(&self) -> Info {
        Info::new("directories")
    }

    fn specs(&self, config: &TelemetryConfig, _hosts: &[HostName]) -> Vec<Spec> {
        let settings = (!config.directories.is_empty()).then(|| config.directories.clone());
        Spec::each(settings, |configs, context| async move {
            let known = configs.iter().map(|d| (d.path.clone(), d.service.clone()));
            lock(&context.evidence.directories).extend(known);
            Ok(sensor::Directories::new(&configs))
        })
    }

    fn validate(&self, config: &TelemetryConfig) -> Result<(), Error> {
        at_most("directories", config.directories.len(), MAX_SOURCES)?;
        for (i, directory) in config.directories.iter().enumerate() {
            if !directory.path.is_absolute() {
                return Err(Error::config(
                    format!("directories[{i}].path"),
                    "the path is relative",
                    "an absolute path such as \"/var/spool\"",
                ));
            }
        }
        Ok(())
    }
}
