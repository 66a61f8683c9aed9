//! CPU, memory, load, pressure, disks, file systems and network interfaces.

mod rates;
pub mod sensor;
