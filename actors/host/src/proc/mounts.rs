//! Reads the mount table (proc_pid_mountinfo(5)). The parser of `procfs` is not used, because it
//! leaves escapes in paths and rejects the whole table if one path is not UTF-8.

use super::file;
use crate::ReadError;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

/// One mount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mount {
    /// The mount point.
    pub point: PathBuf,
    /// The device as `MAJOR:MINOR`, which all mounts of one file system share.
    pub device: String,
    /// The device or export, as it was named to mount(2).
    pub source: String,
    /// The type of the file system, such as `ext4`.
    pub kind: String,
    /// Whether this mount is read-only.
    pub mount_is_read_only: bool,
    /// Whether the file system is read-only, wherever it is mounted.
    pub file_system_is_read_only: bool,
}

impl Mount {
    /// Returns whether writes through this mount fail.
    pub fn is_read_only(&self) -> bool {
        self.mount_is_read_only || self.file_system_is_read_only
    }
}

/// Returns all mounts. A later one hides an earlier one at the same point.
pub fn all() -> Result<Vec<Mount>, ReadError> {
    Ok(parse(&file::bytes("/proc/self/mountinfo")?))
}

/// Parses a mount table.
pub fn parse(table: &[u8]) -> Vec<Mount> {
    let lines = table.split(|byte| *byte == b'\n');
    lines.filter_map(parse_line).collect()
}

fn parse_line(line: &[u8]) -> Option<Mount> {
    let fields: Vec<&[u8]> = line.split(|byte| *byte == b' ').collect();
    let separator = fields.iter().position(|field| *field == b"-")?;
    let is_read_only = |options: &[u8]| options.split(|byte| *byte == b',').any(|o| o == b"ro");
    Some(Mount {
        point: OsString::from_vec(unescape(fields.get(4)?)).into(),
        device: String::from_utf8_lossy(fields.get(2)?).into_owned(),
        source: String::from_utf8_lossy(&unescape(fields.get(separator + 2)?)).into_owned(),
        kind: String::from_utf8_lossy(fields.get(separator + 1)?).into_owned(),
        mount_is_read_only: is_read_only(fields.get(5)?),
        file_system_is_read_only: is_read_only(fields.get(separator + 3)?),
    })
}

/// Decodes the octal escapes with which the kernel writes a space, tab, newline or backslash.
fn unescape(field: &[u8]) -> Vec<u8> {
    let mut parts = field.split(|byte| *byte == b'\\');
    let mut bytes = parts.next().unwrap_or_default().to_vec();
    for part in parts {
        let octal = part.get(..3).and_then(|digits| str::from_utf8(digits).ok());
        match octal.and_then(|digits| u8::from_str_radix(digits, 8).ok()) {
            Some(byte) => bytes.extend([&[byte], &part[3..]].concat()),
            None => bytes.extend([b"\\", part].concat()),
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mount_point_may_have_any_bytes() {
        let mounts = parse(b"36 35 8:1 / /a\\040b\xff rw master:1 - ext4  ro,errors=continue\n");
        assert_eq!(mounts[0].point.as_os_str().as_encoded_bytes(), b"/a b\xff");
        assert!(mounts[0].is_read_only() && !mounts[0].mount_is_read_only);
    }
}
