//! Keeps a run without approval from the logs whose cut would harm another process.

use super::walk::Found;
use super::{Wanted, select, size};
use crate::actions::{ActionError, Stop, Tools};
use hale_host::cutting::{self, CATCH_UP_TIMEOUT, Cut};
use hale_host::files::{log_name, open};
use hale_playbooks::Env;
use hale_playbooks::steps::file::{FileOperation, FileStep};
use std::cell::LazyCell;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

/// Returns the logs that a step would cut or remove.
pub(crate) async fn cuts(
    step: &FileStep,
    env: &Env,
    tools: &Tools,
    stop: &Stop,
) -> Result<Vec<Cut>, ActionError> {
    // These find their files as they go, and skip a log that is being read.
    if matches!(
        step.operation,
        FileOperation::Release | FileOperation::Sweep { .. }
    ) {
        return Ok(vec![]);
    }
    let walked = select(&Wanted::render(step, env)?, &tools.protected, stop).await?;
    Ok(cuts_of(&walked.files, &step.operation))
}

fn cuts_of(files: &[Found], operation: &FileOperation) -> Vec<Cut> {
    let cut = |file: &Found| {
        // An open file outlives its name, but a shipper drops a log that is gone, or may restart.
        let kept_bytes = match operation {
            FileOperation::Truncate { keep_bytes, .. } => *keep_bytes,
            FileOperation::Compress => 0,
            FileOperation::Delete if is_log(&file.path) => 0,
            _ => return None,
        };
        (size(file) > kept_bytes).then(|| Cut {
            path: file.path.clone(),
            id: (file.stat.st_dev, file.stat.st_ino),
            bytes: size(file),
            kept_bytes,
        })
    };
    files.iter().filter_map(cut).collect()
}

fn is_log(path: &Path) -> bool {
    log_name::is_any_log(&path.to_string_lossy())
}

/// Takes the logs with a hazard out of a step's files, and returns the reason for each.
pub(super) async fn take(
    files: &mut Vec<Found>,
    operation: &FileOperation,
    timeout: Duration,
) -> Result<Vec<String>, ActionError> {
    let cuts = cuts_of(files, operation);
    let hazards = cutting::hazards(&cuts, CATCH_UP_TIMEOUT.min(timeout / 2)).await?;

    let mut reasons = vec![];
    files.retain(|file| {
        let id = (file.stat.st_dev, file.stat.st_ino);
        let hazard = hazards.iter().find(|hazard| hazard.id == id);
        reasons.extend(hazard.map(|hazard| hazard.text.clone()));
        hazard.is_none()
    });
    Ok(reasons)
}

/// Returns a test for a log that a process may have yet to read. It lists the open files at the
/// first log, and blocks.
pub(super) fn unread_logs() -> impl Fn(&Path) -> bool {
    let unread = LazyCell::new(|| {
        let all = open::all().ok()?.into_iter();
        let behind = all.filter(|handle| handle.follows() && handle.unread_bytes > 0);
        Some(Vec::from_iter(behind.map(|handle| handle.id)))
    });
    move |path| {
        let id = || hale_host::path::metadata(path).map(|it| (it.dev(), it.ino()));
        let is_among = |ids: &Vec<_>| !ids.is_empty() && id().is_ok_and(|id| ids.contains(&id));
        is_log(path) && unread.as_ref().is_none_or(is_among)
    }
}
