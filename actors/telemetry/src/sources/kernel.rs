//! The kernel's messages: OOM kills, disk errors and hung tasks.

pub mod sensor;
