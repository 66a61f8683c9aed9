//! Opens the kernel's message buffer.

use rustix::fs::{Mode, OFlags, SeekFrom};

/// Opens the buffer at its end. Each read returns one record, and never blocks.
pub fn open() -> std::io::Result<std::fs::File> {
    let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let fd = rustix::fs::open("/dev/kmsg", flags, Mode::empty())?;
    rustix::fs::seek(&fd, SeekFrom::End(0))?;
    Ok(fd.into())
}
