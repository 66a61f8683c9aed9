//! Appends what each decision saw to the file that `HALE_RECORD_DECISIONS` names, as JSON lines.

use hale_decision::recording::Recording;
use hale_model::port::{Port, port};
use rustix::fs::OFlags;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

const VARIABLE: &str = "HALE_RECORD_DECISIONS";
const MAX_FILE_BYTES: u64 = 16_000_000;

/// Returns the decision actor's port, if the variable is set. No decision waits for the file.
pub(crate) fn from_environment() -> Option<Port<Recording>> {
    let path = PathBuf::from(std::env::var_os(VARIABLE).filter(|path| !path.is_empty())?);
    Some(port(move |recording: Recording| {
        let path = path.clone();
        tokio::task::spawn_blocking(move || {
            let line = serde_json::to_string(&recording).map_err(io::Error::from);
            if let Err(e) = line.and_then(|line| append(&path, line)) {
                tracing::warn!("failed to record a decision in {}: {e}", path.display());
            }
        });
        async {}
    }))
}

fn append(path: &Path, line: String) -> io::Result<()> {
    let flags = (OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed();
    let mut file = File::options()
        .append(true)
        .create(true)
        .mode(0o600)
        .custom_flags(flags)
        .open(path)?;
    if file.metadata()?.len() >= MAX_FILE_BYTES {
        return Err(io::Error::other(format!(
            "it has reached the limit of 16 MB; remove it, or unset {VARIABLE}"
        )));
    }
    file.write_all((line + "\n").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{MetadataExt, symlink};

    #[test]
    fn the_file_is_private_limited_and_never_a_link() {
        let dir = tempfile::tempdir().unwrap();
        let [path, link] = ["decisions", "link"].map(|name| dir.path().join(name));
        symlink(&path, &link).unwrap();
        append(&path, "1".into()).unwrap();
        append(&link, "2".into()).unwrap_err();
        append(&path, "3".into()).unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "1\n3\n");
        assert_eq!(path.metadata().unwrap().mode() & 0o777, 0o600);
        File::create(&path)
            .unwrap()
            .set_len(MAX_FILE_BYTES)
            .unwrap();
        let error = append(&path, "4".into()).unwrap_err();
        assert!(error.to_string().contains("16 MB"), "{error}");
    }
}
