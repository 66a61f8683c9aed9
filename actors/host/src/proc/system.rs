//! Reads the counters of the whole host: CPU, memory, load, pressure and disks.

pub use procfs::{CpuTime, PressureRecord};
pub use rustix::fs::StatVfs;

use super::file;
use crate::ReadError;
use procfs::sys::fs::FileState;
use procfs::{CpuPressure, CurrentSI, DiskStat, IoPressure, KernelStats, LoadAverage, Meminfo};
use std::num::NonZero;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

/// The most by which a busy host multiplies a timeout.
pub const MAX_STRETCH: u32 = 3;
/// Timeouts allow for this many runnable threads per processor without being stretched.
const USUAL_THREADS_PER_CPU: u32 = 3;

/// Returns the kernel's name for this host.
pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into()
}

/// Reads the CPU times and the numbers of running and blocked processes.
pub fn cpu() -> Result<KernelStats, ReadError> {
    KernelStats::current().map_err(|e| ReadError::procfs("/proc/stat", e))
}

/// Reads the use of memory and swap, in bytes. What ZFS's cache would give back counts as available.
pub fn memory() -> Result<Meminfo, ReadError> {
    let mut memory: Meminfo = file::parsed("/proc/meminfo")?;

    // `MemAvailable` omits that cache (openzfs/zfs#10255).
    let statistics = file::text("/proc/spl/kstat/zfs/arcstats").unwrap_or_default();
    let cache = reclaimable_arc_bytes(&statistics).unwrap_or(0);
    if let Some(available) = &mut memory.mem_available {
        *available = available.saturating_add(cache).min(memory.mem_total);
    }
    Ok(memory)
}

/// Returns by how much ZFS's cache exceeds its minimum. A line has a name, a type and a value.
fn reclaimable_arc_bytes(statistics: &str) -> Option<u64> {
    let value = |name: &str| {
        let mut rows = statistics.lines().map(str::split_ascii_whitespace);
        let row = rows.find(|row| row.clone().next() == Some(name))?;
        row.last()?.parse::<u64>().ok()
    };
    Some(value("size")?.saturating_sub(value("c_min")?))
}

/// Reads the load averages.
pub fn load() -> Result<LoadAverage, ReadError> {
    file::parsed("/proc/loadavg")
}

/// Returns a timeout for work that needs a processor, which is longer if many threads wait for one.
pub fn stretched(timeout: Duration) -> Duration {
    static CPUS: LazyLock<usize> =
        LazyLock::new(|| std::thread::available_parallelism().map_or(1, NonZero::get));
    let runnable = load().map_or(0, |load| load.cur);
    timeout * stretch(runnable, u32::try_from(*CPUS).unwrap_or(1))
}

fn stretch(runnable: u32, cpus: u32) -> u32 {
    let factor = runnable.div_ceil(USUAL_THREADS_PER_CPU * cpus);
    factor.clamp(1, MAX_STRETCH)
}

/// Reads the share of time in which some tasks waited for a CPU.
pub fn cpu_pressure() -> Result<PressureRecord, ReadError> {
    file::parsed("/proc/pressure/cpu").map(|p: CpuPressure| p.some)
}

/// Reads the shares of time in which some tasks, and all tasks, waited for `memory` or `io`.
pub fn pressure(resource: &str) -> Result<[PressureRecord; 2], ReadError> {
    file::parsed(&format!("/proc/pressure/{resource}")).map(|p: IoPressure| [p.some, p.full])
}

/// Reads the number of open files and its limit.
pub fn open_files() -> Result<FileState, ReadError> {
    procfs::sys::fs::file_nr().map_err(|e| ReadError::procfs("fs.file-nr", e))
}

/// Reads the I/O counters of whole disks, which include their partitions. Loop and RAM disks are
/// omitted, because they are files and memory.
pub fn disks() -> Result<impl Iterator<Item = DiskStat>, ReadError> {
    let all = procfs::diskstats().map_err(|e| ReadError::procfs("/proc/diskstats", e))?;
    Ok(all.into_iter().filter(|DiskStat { name, .. }| {
        let is_virtual = name.starts_with("loop") || name.starts_with("ram");
        !is_virtual && Path::new("/sys/block").join(name).exists()
    }))
}

/// Reads the block and inode counts of a file system. This blocks for as long as that hangs.
pub fn file_system(path: &Path) -> Result<StatVfs, ReadError> {
    rustix::fs::statvfs(path).map_err(|e| ReadError::io(path.display(), &e.into()))
}

/// Returns whether a network file system's server no longer knows the mount. This blocks too.
pub fn is_stale(path: &Path) -> bool {
    matches!(rustix::fs::statvfs(path), Err(rustix::io::Errno::STALE))
}

/// Reads the magic number that identifies the type of a file system (statfs(2)).
pub fn file_system_type(path: &Path) -> Result<u32, ReadError> {
    let found = rustix::fs::statfs(path).map_err(|e| ReadError::io(path.display(), &e.into()))?;
    Ok(found.f_type as u32)
}

/// Reads the asset tag of the main board from the firmware.
pub fn asset_tag() -> Result<String, ReadError> {
    file::text("/sys/devices/virtual/dmi/id/board_asset_tag")
}

/// Returns the ID that the kernel chose when it booted.
pub fn boot_id() -> Result<String, ReadError> {
    let text = super::file::text("/proc/sys/kernel/random/boot_id")?;
    Ok(text.trim_end().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_of_zfs_is_reclaimable_down_to_its_minimum() {
        let with_size = |size: &str| {
            reclaimable_arc_bytes(&format!(
                "9 1 0x01 147 39984 5 7\nname type data\nc 4 900\nc_min    4    100\n\
                 data_size 4 70\nsize    4    {size}\nsize_of_l2 4 5\n"
            ))
        };
        assert_eq!(
            ["800", "60", "?"].map(with_size),
            [Some(700), Some(0), None]
        );
        assert_eq!(reclaimable_arc_bytes(""), None);
    }

    #[test]
    fn a_timeout_grows_with_the_threads_per_processor_up_to_a_limit() {
        let on_two = [0, 6, 7, 22, 5000].map(|runnable| stretch(runnable, 2));
        assert_eq!(on_two, [1, 1, 2, MAX_STRETCH, MAX_STRETCH]);
        assert_eq!(stretch(22, 16), 1);
    }
}
