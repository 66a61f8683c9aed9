//! Process counts by state, and the largest users of CPU and memory.

pub mod sensor;
