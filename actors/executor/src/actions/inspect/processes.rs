//! The sources `processes` and `open_files`.

use super::{Collector, End};
use hale_host::account::Names;
use hale_host::files::open;
use hale_host::proc::{self, usage::Resources};
use serde_json::{Value, json};
use std::path::PathBuf;

pub(super) fn list(items: &mut Collector<'_>) -> Result<(), End> {
    let (users, uptime) = (Names::of_users(), proc::uptime());
    for process in proc::processes()? {
        let (pid, directory) = (process.pid, proc::of(process.pid));
        let cmdline = directory.cmdline().unwrap_or_default();
        let is_own = u32::try_from(pid) == Ok(std::process::id());
        if is_own || !items.matches(&cmdline) || !proc::is_on_host(pid) {
            continue;
        }
        let Some(mut item) = identity(pid, &users) else {
            continue;
        };
        let text = |link: Option<PathBuf>| json!(link.unwrap_or_default().to_string_lossy());
        let resources = Resources::of(pid).unwrap_or_default();
        for (name, value) in [
            ("parent", json!(process.parent)),
            ("state", json!(process.state)),
            ("cmdline", json!(cmdline)),
            ("age_seconds", json!(process.age(uptime) as u64)),
            ("cpu_seconds", json!(process.cpu_ms() as f64 / 1000.0)),
            ("program", text(directory.exe().ok())),
            ("cwd", text(directory.cwd().ok())),
            ("nice", json!(process.nice)),
            ("has_terminal", json!(process.has_terminal)),
            ("threads", json!(resources.threads)),
            ("rss_bytes", json!(resources.rss_bytes)),
            ("open_files", json!(resources.open_files)),
            (
                "open_files_limit",
                json!(resources.open_files_limit.unwrap_or(0)),
            ),
        ] {
            item[name] = value;
        }
        items.offer(item)?;
    }
    Ok(())
}

pub(super) fn open_files(items: &mut Collector<'_>) -> Result<(), End> {
    let users = Names::of_users();
    for handle in open::all()? {
        if items.matches(&handle.path)
            && let Some(mut item) = identity(handle.pid, &users)
        {
            item["writes"] = handle.writes().into();
            item["is_deleted"] = handle.is_deleted.into();
            item["disk_bytes"] = handle.bytes.into();
            item["descriptor"] = handle.link.into();
            item["path"] = handle.path.into();
            items.offer(item)?;
        }
    }
    Ok(())
}

/// Returns the fields that both sources have, or `None` if the process has exited.
fn identity(pid: i32, users: &Names) -> Option<Value> {
    let uid = proc::of(pid).status().ok()?.euid;
    Some(json!({
        "pid": pid,
        "name": proc::of(pid).stat().ok()?.name,
        "uid": uid,
        "owner": users.get(uid),
        "unit": hale_host::belonging::unit_of(pid).unwrap_or_default(),
    }))
}
