//! Resolves the secrets that playbooks reference. They are read on demand and never stored.

use hale_config::{Config, SecretSource};
use std::collections::BTreeMap;

/// Maximum size of a secret file.
const MAX_BYTES: u64 = 64 << 10;

/// The configured source of each secret.
#[derive(Debug, Clone)]
pub(crate) struct Secrets<'a>(&'a BTreeMap<String, SecretSource>);

impl<'a> Secrets<'a> {
    pub(crate) fn new(config: &'a Config) -> Self {
        Self(&config.secrets)
    }

    /// Returns a secret's value. Errors never contain any part of it.
    pub(crate) fn resolve(&self, name: &str) -> Result<String, String> {
        let source = self.0.get(name).ok_or_else(|| {
            format!("unknown secret `{name}`; add [secrets.{name}] with env or file to the configuration")
        })?;
        if let Some(variable) = &source.env {
            return std::env::var(variable).map_err(|_| {
                format!(
                    "cannot read secret `{name}`: {variable} is not set in the node's environment"
                )
            });
        }
        let path = source
            .file
            .as_ref()
            .ok_or_else(|| format!("secret `{name}` has no source"))?;
        let read_error =
            |e: std::io::Error| format!("cannot read secret `{name}` from {}: {e}", path.display());
        if std::fs::metadata(path).map_err(read_error)?.len() > MAX_BYTES {
            return Err(format!(
                "cannot read secret `{name}`: {} is larger than 64 KiB",
                path.display()
            ));
        }
        std::fs::read_to_string(path)
            .map(|s| s.trim_end_matches(['\n', '\r']).to_owned())
            .map_err(read_error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_read_from_its_file_and_a_missing_one_names_its_section() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("s");
        std::fs::write(&path, "hunter2\n").unwrap();
        let mut config = Config::default();
        config.secrets.insert(
            "db".into(),
            SecretSource {
                env: None,
                file: Some(path),
            },
        );
        let secrets = Secrets::new(&config);
        assert_eq!(secrets.resolve("db"), Ok("hunter2".into()));
        assert!(
            secrets
                .resolve("other")
                .unwrap_err()
                .contains("[secrets.other]")
        );
    }
}
