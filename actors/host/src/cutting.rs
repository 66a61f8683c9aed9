//! Measures whom the cut of a log would harm: a process that has yet to read it, or Docker.

use crate::files::open::{self, Handle};
use crate::files::{FileId, log_name, read_end};
use crate::{Optional, ReadError, container, proc, reading};
use hale_model::human::size;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long a reader may take to reach the end of a log. Some shippers poll only every 10 s.
pub const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(12);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The longest incomplete line before which a reader may wait.
const MAX_LINE_BYTES: u64 = 64 << 10;

/// A log that is to be cut or removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cut {
    /// Its path.
    pub path: PathBuf,
    /// Its device and inode.
    pub id: FileId,
    /// Its length.
    pub bytes: u64,
    /// How much of its end remains.
    pub kept_bytes: u64,
}

/// What a cut would do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Harm {
    /// A process would miss lines.
    LosesUnread,
    /// Docker could no longer tail or follow the log.
    BreaksDockerLogs,
}

/// A reason not to cut a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hazard {
    /// The log.
    pub id: FileId,
    /// Its kind.
    pub harm: Harm,
    /// All of this as one statement.
    pub text: String,
}

/// Returns the hazards of some cuts. Their readers have `patience` to reach the present end.
///
/// # Errors
/// If the open files cannot be listed, or Docker writes one of the logs and does not respond.
pub async fn hazards(cuts: &[Cut], patience: Duration) -> Result<Vec<Hazard>, ReadError> {
    if cuts.is_empty() {
        return Ok(vec![]);
    }
    let mut handles = reading::scan("the open files", open::all).await?;
    handles.retain(|it| {
        cuts.iter()
            .any(|cut| cut.id == it.id || is_earlier_part(it, cut))
    });

    let mut of_docker = vec![];
    let is_writer = |it: &&Handle| it.writes() && cuts.iter().any(|cut| cut.id == it.id);
    for writer in Vec::from_iter(handles.iter().filter(is_writer).cloned()) {
        if let Some(hazard) = Box::pin(of_writer(&writer)).await? {
            // That daemon reads without moving its position.
            handles.retain(|it| (it.pid, it.id) != (writer.pid, writer.id));
            of_docker.push(hazard);
        }
    }

    let pids = BTreeSet::from_iter(handles.iter().filter(|it| it.follows()).map(|it| it.pid));
    let deadline = Instant::now() + patience;
    loop {
        let (pids, cuts) = (pids.clone(), cuts.to_vec());
        let mut found = reading::scan("the open files", move || of_readers(pids, &cuts)).await?;
        if found.is_empty() || Instant::now() >= deadline {
            found.append(&mut of_docker);
            return Ok(found);
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn of_writer(writer: &Handle) -> Result<Option<Hazard>, ReadError> {
    if proc::of(writer.pid).name().optional()?.as_deref() != Some("dockerd") {
        return Ok(None);
    }
    Ok(container::harm_of_cut(&writer.path)
        .await?
        .map(|text| Hazard {
            id: writer.id,
            harm: Harm::BreaksDockerLogs,
            text,
        }))
}

/// Returns a hazard for each descriptor that is behind. This blocks.
fn of_readers(pids: BTreeSet<i32>, cuts: &[Cut]) -> Result<Vec<Hazard>, ReadError> {
    let mut readers = open::of(pids)?;
    readers.retain(Handle::follows);

    let mut found = vec![];
    for cut in cuts {
        let has_opened = |pid| readers.iter().any(|it| (it.pid, it.id) == (pid, cut.id));
        for reader in &readers {
            if reader.id == cut.id && is_behind(reader, cut) {
                found.push(loss(reader.pid, reader.unread_bytes, cut));
            }

            // A shipper that stalled before a rotation has all of the new log before it.
            if reader.unread_bytes > 0 && is_earlier_part(reader, cut) && !has_opened(reader.pid) {
                found.push(loss(reader.pid, cut.bytes, cut));
            }
        }
    }
    Ok(found)
}

/// Returns whether a descriptor is for a file that had the log's name until a rotation.
fn is_earlier_part(handle: &Handle, cut: &Cut) -> bool {
    let name = log_name::before_rotation(&handle.path).unwrap_or(&handle.path);
    handle.id != cut.id && cut.path == Path::new(name)
}

fn loss(pid: i32, bytes: u64, cut: &Cut) -> Hazard {
    let process = proc::of(pid);
    let name = process.name().unwrap_or_default();
    let unit = process.unit().ok().flatten();
    let text = format!(
        "{name} ({}) would lose the {} that it has yet to read of {}",
        unit.unwrap_or_else(|| format!("process {pid}")),
        size(bytes),
        cut.path.display()
    );
    Hazard {
        id: cut.id,
        harm: Harm::LosesUnread,
        text: text.replace(char::is_control, "?"),
    }
}

/// Returns whether a reader has not reached what was the end, or has fallen behind the part that is
/// kept. The log may grow meanwhile, so a reader that keeps up need never be at its very end.
fn is_behind(reader: &Handle, cut: &Cut) -> bool {
    let unread = reader.unread_bytes;
    if unread == 0 || reader.position >= cut.bytes && unread <= cut.kept_bytes {
        return false;
    }

    // A full disk leaves half a line, whose end a reader awaits.
    let rest = (unread <= MAX_LINE_BYTES).then(|| read_end(&cut.path, unread as usize));
    rest.flatten().is_none_or(|rest| rest.contains(&b'\n'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::create;
    use std::fs::{self, File};
    use std::io::{Seek, SeekFrom};
    use std::os::unix::fs::MetadataExt;

    #[test]
    fn a_reader_is_behind_until_it_has_every_whole_line_that_the_log_had() {
        let root = tempfile::tempdir().unwrap();
        let path = create(root.path(), "shop.log", b"one\ntwo\nsix\nhal", 0);
        let metadata = fs::metadata(&path).unwrap();
        let _writer = File::options().read(true).append(true).open(&path).unwrap();
        let mut reader = File::open(&path).unwrap();

        for (position, bytes, kept_bytes, count) in [
            (0, 15, 8, 1),
            (8, 15, 8, 1),
            (12, 15, 0, 0),
            (15, 15, 0, 0),
            // The log has grown since it had 8 bytes.
            (8, 8, 8, 0),
            (8, 8, 4, 1),
        ] {
            reader.seek(SeekFrom::Start(position)).unwrap();
            let cut = Cut {
                path: path.clone().into(),
                id: (metadata.dev(), metadata.ino()),
                bytes,
                kept_bytes,
            };
            let found = of_readers([std::process::id() as i32].into(), &[cut]).unwrap();
            assert_eq!(
                found.len(),
                count,
                "at {position} of {bytes}, keeping {kept_bytes}"
            );
        }
    }

    #[test]
    fn a_reader_that_is_still_in_the_rotated_file_has_yet_to_read_the_new_one() {
        let root = tempfile::tempdir().unwrap();
        let mut reader = File::open(create(root.path(), "shop.log.1", b"one\n", 0)).unwrap();
        let count = |name| {
            let path = create(root.path(), name, b"two\nsix\n", 0);
            let metadata = fs::metadata(&path).unwrap();
            let cut = Cut {
                path: path.into(),
                id: (metadata.dev(), metadata.ino()),
                bytes: 8,
                kept_bytes: 4,
            };
            of_readers([std::process::id() as i32].into(), &[cut])
                .unwrap()
                .len()
        };
        assert_eq!(["shop.log", "mail.log"].map(count), [1, 0]);
        reader.seek(SeekFrom::End(0)).unwrap();
        assert_eq!(count("shop.log"), 0);
    }
}
