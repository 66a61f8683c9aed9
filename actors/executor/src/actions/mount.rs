//! `mount`: reads a mount, mounts an entry of `/etc/fstab`, or makes a mount writable.

use super::attempt::blocking;
use super::{Attempt, Tried, path, undo};
use crate::actions::ActionError::{self, Failed};
use crate::run::ActionResult;
use hale_playbooks::steps::mount::{MountOperation, MountStep};
use serde::{Deserialize, Serialize};
use serde_json::json;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct State {
    path: String,
    setting: Setting,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Setting {
    Mounted(bool),
    ReadOnly(Access),
}

/// A mount is writable only if neither flag is set.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
struct Access {
    mount_is_read_only: bool,
    file_system_is_read_only: bool,
}

pub(super) async fn run(attempt: &Attempt<'_>, step: &MountStep) -> Tried {
    let given = attempt.text(&step.path)?;
    let path = blocking(move || path::mount_point(&given)).await?;
    let state = |setting| {
        let path = path.clone();
        undo::State::Mount(State { path, setting })
    };
    let changed = match (step.operation, read(&path).await?) {
        (MountOperation::Check, _) | (MountOperation::Mount, Some(_)) => false,
        (MountOperation::Mount, None) => {
            let (previous, wanted) = (Setting::Mounted(false), Setting::Mounted(true));
            attempt.change(state(previous), state(wanted)).await?
        }
        (MountOperation::RemountRw, Some(access)) => {
            let wanted = Setting::ReadOnly(Access::default());
            attempt
                .change(state(Setting::ReadOnly(access)), state(wanted))
                .await?
        }
        (MountOperation::RemountRw, None) => {
            return Err(Failed(format!("{path} is not a mount point")));
        }
    };
    let access = read(&path).await?;
    let read_only = access.is_some_and(|access| access != Access::default());
    let result = json!({"mounted": access.is_some(), "read_only": read_only, "changed": changed});
    let (is_done, state) = match (access, read_only) {
        (None, _) => (step.operation == MountOperation::Check, "not mounted"),
        (_, true) => (
            step.operation != MountOperation::RemountRw,
            "mounted read-only",
        ),
        (_, false) => (true, "mounted read-write"),
    };
    let message = format!("{path} is {state}");
    Ok(match is_done {
        true => ActionResult::success(result, message),
        false => ActionResult::failed(result, message),
    })
}

pub(super) async fn set(attempt: &Attempt<'_>, state: State) -> Result<bool, ActionError> {
    let State { path, setting } = state;
    let (wanted, current) = match (setting, read(&path).await?) {
        (Setting::Mounted(true), None) => {
            return attempt
                .execute(&["mount", "--target", &path])
                .await
                .map(|()| true);
        }
        (Setting::Mounted(false), Some(_)) => {
            return attempt
                .execute(&["umount", "--no-canonicalize", &path])
                .await
                .map(|()| true);
        }
        (Setting::ReadOnly(wanted), Some(current)) if wanted != current => (wanted, current),
        _ => return Ok(false),
    };
    let flag = |is_read_only| if is_read_only { "ro" } else { "rw" };
    // Without `bind`, a remount affects every mount of the file system.
    let whole = format!("remount,{}", flag(wanted.file_system_is_read_only));
    let own = format!("remount,bind,{}", flag(wanted.mount_is_read_only));
    if wanted.file_system_is_read_only != current.file_system_is_read_only {
        attempt
            .execute(&["mount", "-o", &whole, "--target", &path])
            .await?;
    }
    if read(&path).await? != Some(wanted) {
        attempt
            .execute(&["mount", "-o", &own, "--target", &path])
            .await?;
    }
    Ok(true)
}

/// Returns the access of the mount at a path; `None` if nothing is mounted there.
async fn read(path: &str) -> Result<Option<Access>, ActionError> {
    let all = blocking(|| Ok(hale_host::proc::mounts::all()?)).await?;
    // An automount's placeholder does not count.
    let topmost = all
        .iter()
        .rfind(|m| m.point.as_os_str() == path && m.kind != "autofs");
    Ok(topmost.map(|mount| Access {
        mount_is_read_only: mount.mount_is_read_only,
        file_system_is_read_only: mount.file_system_is_read_only,
    }))
}
