//! Reads what a control group uses of its limits, in cgroup v2 and v1.

use super::file;
use crate::{Optional, ReadError};
use std::path::Path;

const ROOT: &str = "/sys/fs/cgroup";

/// The amount in use and the limit, or `None` without a limit.
type Usage = Result<Option<(u64, u64)>, ReadError>;

/// Reads the processes and threads of a group, such as `/system.slice`.
pub fn tasks(group: &Path) -> Usage {
    for hierarchy in ["", "/pids"] {
        let directory = format!("{ROOT}{hierarchy}{}", group.display());
        if let Some(limit) = number(&directory, "pids.max")? {
            return Ok(number(&directory, "pids.current")?.zip(Some(limit)));
        }
    }
    Ok(None)
}

/// Reads the memory of a group in bytes, without the cache that the kernel can drop.
pub fn memory(group: &Path) -> Usage {
    memory_below(ROOT, group)
}

fn memory_below(root: &str, group: &Path) -> Usage {
    for (hierarchy, max, current, prefix) in [
        ("", "memory.max", "memory.current", ""),
        (
            "/memory",
            "memory.limit_in_bytes",
            "memory.usage_in_bytes",
            "total_",
        ),
    ] {
        let directory = format!("{root}{hierarchy}{}", group.display());
        let limits = [number(&directory, max)?, number(&directory, "memory.high")?];
        let Some(limit) = limits.into_iter().flatten().min() else {
            continue;
        };
        let stat = file::text(&format!("{directory}/memory.stat"))?;
        let cached = |line: &str| match line.strip_prefix(prefix)?.split_once(' ')? {
            ("active_file" | "inactive_file", bytes) => bytes.parse::<u64>().ok(),
            _ => None,
        };
        let cache: u64 = stat.lines().filter_map(cached).sum();
        return Ok(number(&directory, current)?.map(|used| (used.saturating_sub(cache), limit)));
    }
    Ok(None)
}

/// Returns `None` if the controller is not enabled, or the value is `max`.
fn number(directory: &str, name: &str) -> Result<Option<u64>, ReadError> {
    let text = file::text(&format!("{directory}/{name}")).optional()?;
    Ok(text.and_then(|text| text.trim().parse().ok()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_applies_and_the_cache_does_not_count() {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in [
            ("new/memory.max", "1000\n"),
            ("new/memory.high", "900\n"),
            ("new/memory.current", "890\n"),
            (
                "new/memory.stat",
                "anon 90\nactive_file 300\ninactive_file 500\n",
            ),
            ("memory/old/memory.limit_in_bytes", "1000\n"),
            ("memory/old/memory.usage_in_bytes", "990\n"),
            (
                "memory/old/memory.stat",
                "active_file 7\ntotal_active_file 40\n",
            ),
            ("free/memory.max", "max\n"),
        ] {
            crate::files::create(root.path(), name, text.as_bytes(), 0);
        }
        let of =
            |group: &str| memory_below(root.path().to_str().unwrap(), Path::new(group)).unwrap();
        assert_eq!(
            ["/new", "/old", "/free"].map(of),
            [Some((90, 900)), Some((950, 1000)), None]
        );
    }
}
