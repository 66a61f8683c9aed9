//! The sources `processes` and `open_files`.

use super::{Collector, End};
use hale_host::account::Names;
use hale_host::files::open;
use hale_host::proc::{self, usage::Resources};
use serde_json::{Value, json};
use std::fs;

pub(super) fn list(items: &mut Collector<'_>) -> Result<(), End> {
    let (users, uptime) = (Names::of_users(), proc::uptime());
    for process in proc::all() {
        let (pid, cmdline) = (process.pid, proc::cmdline(process.pid));
        let is_own = u32::try_from(pid) == Ok(std::process::id());
        if is_own || !items.matches(&cmdline) || !proc::is_on_host(pid) {
            continue;
        }
        let Some(mut item) = identity(pid, &users) else {
            continue;
        };
        let link = |name: &str| {
            let target = fs::read_link(format!("/proc/{pid}/{name}"));
            target.unwrap_or_default().to_string_lossy().into_owned()
        };
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        // The numbers are those of proc_pid_stat(5). The name, which is field 2, may have spaces.
        let field = |number: usize| -> Option<i64> {
            let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
            fields.nth(number - 3)?.parse().ok()
        };
        let resources = Resources::of(pid).unwrap_or_default();
        for (name, value) in [
            ("parent", json!(process.parent)),
            ("state", json!(process.state)),
            ("cmdline", json!(cmdline)),
            ("age_seconds", json!(process.age(uptime) as u64)),
            ("cpu_seconds", json!(proc::cpu_ms(pid) as f64 / 1000.0)),
            ("program", json!(link("exe"))),
            ("cwd", json!(link("cwd"))),
            ("nice", json!(field(19).unwrap_or(0))),
            ("has_terminal", json!(field(7).unwrap_or(0) != 0)),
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
    for handle in open::all().map_err(String::from)? {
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
    let status = fs::read(format!("/proc/{pid}/status")).ok()?;
    let status = String::from_utf8_lossy(&status);
    let ids = status.lines().find_map(|line| line.strip_prefix("Uid:"))?;
    let uid: u32 = ids.split_whitespace().nth(1)?.parse().ok()?;
    Some(json!({
        "pid": pid,
        "name": proc::read(pid)?.name,
        "uid": uid,
        "owner": users.get(uid),
        "unit": proc::unit_of(pid).unwrap_or_default(),
    }))
}
