//! Reads the script files that a playbook names.

use hale_playbooks::Finding;
use hale_playbooks::scripts::{MAX_SCRIPT_BYTES, ScriptError, embed};
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

/// Returns the source of the playbook at `path` with its scripts embedded. `before_read` is called
/// with the path of each script.
pub fn with_scripts(
    path: &Path,
    source: &str,
    mut before_read: impl FnMut(&Path),
) -> Result<String, Vec<Finding>> {
    let directory = path.parent().filter(|dir| !dir.as_os_str().is_empty());
    let directory = directory.unwrap_or(Path::new("."));
    embed(&path.to_string_lossy(), source, |name| {
        let script = directory.join(name);
        before_read(&script);
        // Links within the directory are allowed, because a Kubernetes ConfigMap consists of them.
        let real = script.canonicalize().map_err(unreadable)?;
        if !real.starts_with(directory.canonicalize().map_err(unreadable)?) {
            return Err(ScriptError::Outside);
        }
        read_script(&real)
    })
}

/// Reads a script's file, up to the first byte beyond the size limit.
pub fn read_script(path: &Path) -> Result<Vec<u8>, ScriptError> {
    // Opening a FIFO would block forever.
    if !fs::metadata(path).map_err(unreadable)?.is_file() {
        return Err(ScriptError::Unreadable("it is not a regular file".into()));
    }
    let (file, mut bytes) = (File::open(path).map_err(unreadable)?, vec![]);
    file.take(MAX_SCRIPT_BYTES as u64 + 1)
        .read_to_end(&mut bytes)
        .map_err(unreadable)?;
    Ok(bytes)
}

fn unreadable(error: io::Error) -> ScriptError {
    match error.kind() {
        io::ErrorKind::NotFound => ScriptError::Missing,
        _ => ScriptError::Unreadable(error.to_string()),
    }
}
